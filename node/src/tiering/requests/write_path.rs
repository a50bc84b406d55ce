//! Where the bytes of a record go: by its strategy, its backend, and where rows of that backend lie.

use std::{sync::Arc, time::Duration};

use ringhold_engine::RecordLocation;
use ringhold_model::{
    FeatureLevel, Version,
    cluster::ClusterState,
    config::{Backend, Strategy},
    value::{Form, Stub, Tier},
    wire::{Action, Fault, NewRecord, PointOp},
};

use super::Serving;
use crate::tiering::index_rebuild;

/// Longest wait for the other nodes of a new cluster to say what they can do.
const LEVEL_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WritePath {
    /// Into memory alone.
    Memory,
    /// To a backend that all nodes share; the table has a stub.
    Shared,
    /// Into the table, and from there to each node's own disk.
    Disk,
    /// Into two tiers: first to the backend, then into memory too.
    Tiers,
    /// Into memory and the journals, and later to a backend that all nodes share.
    Behind,
}

/// Rows of records whose place others take that are not overwritten, but removed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Left {
    /// On this node's disk, under another name. Those of a backend that all share go before the table is told.
    pub(super) rows: bool,
    /// In the journals.
    pub(super) journal: bool,
}

impl Left {
    pub(super) fn and(self, other: Self) -> Self {
        Self { rows: self.rows || other.rows, journal: self.journal || other.journal }
    }

    pub(super) fn is_any(self) -> bool {
        self.rows || self.journal
    }
}

impl WritePath {
    /// How the table holds a value whose row, if it has one, is written with this number, and what of it.
    pub(super) fn kept(self, stamp: Version, value: &[u8]) -> (Form, &[u8]) {
        let stub = |tier| Stub { stamp, size: value.len() as u64, tier }.into();
        match self {
            Self::Memory | Self::Disk => (Form::default(), value),
            Self::Shared => (stub(Tier::Backend), &[]),
            Self::Tiers => (stub(Tier::Both), value),
            Self::Behind => (stub(Tier::Dirty), value),
        }
    }

    /// Whether memory has it too.
    pub(super) fn is_in_tiers(self) -> bool {
        matches!(self, Self::Tiers | Self::Behind)
    }

    /// Whether a row is written before the table is told.
    pub(super) fn has_row(self) -> bool {
        matches!(self, Self::Shared | Self::Tiers)
    }
}

impl Serving<'_> {
    /// What is there stays where it is kept; what is stored anew goes by its strategy.
    pub(super) fn write_path(&self, op: &PointOp<'_>) -> WritePath {
        let asks = |record: &NewRecord<'_>| record.strategy.filter(|strategy| strategy.is_in_tiers());
        let there = || self.engine.in_tiers(self.location(op), op.key, self.node.clock.now());
        let strategy = match &op.action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::Claim { .. } => None,
            Action::Query(_) => None,
            Action::Run { .. } | Action::Transact { .. } => return WritePath::Memory,
            Action::Set { record, .. } | Action::Swap { record, .. } => asks(record),
            Action::Touch { .. } => there().flatten(),
            Action::Edit { .. } => {
                let own = self.engine.config_strategy(self.request.namespace, self.request.backend);
                own.filter(|strategy| strategy.is_in_tiers())
            }
            // The backend is told first, so that what is deleted cannot come back.
            Action::Delete { .. } => there().flatten().map(|_| Strategy::WriteThrough),
            Action::Increment { record, .. } => there().unwrap_or_else(|| asks(record)),
        };
        match self.request.backend {
            // On this node's own disk the row is as good as one in a journal.
            _ if strategy == Some(Strategy::WriteBehind) && self.store.is_shared() => WritePath::Behind,
            _ if strategy.is_some() => WritePath::Tiers,
            Backend::Memory => WritePath::Memory,
            _ if self.store.is_shared() => WritePath::Shared,
            _ => WritePath::Disk,
        }
    }

    /// Whether the record that is there is in two tiers; `None`: there is none.
    pub(super) fn is_in_tiers(&self, op: &PointOp<'_>) -> Option<bool> {
        let there = self.engine.in_tiers(self.location(op), op.key, self.node.clock.now());
        there.map(|strategy| strategy.is_some())
    }

    /// Whether a record can be written now and given to its backend later.
    ///
    /// # Errors
    /// `Overloaded` when too many wait already; else this node's disk does not take the journal.
    pub(super) fn check_behind(&self, op: &PointOp<'_>) -> Result<(), Fault> {
        let (stores, backend) = (&self.node.stores, self.request.backend);
        if !self.engine.has_room_behind(self.request.namespace, stores.behind.max)
            && !self.engine.is_dirty(self.location(op))
        {
            return Err(Fault::Overloaded);
        }
        let journal = stores.journal.as_ref().ok_or(Fault::Malformed)?;
        journal.is_open().map_err(|error| Fault::BackendDown { backend, reason: format!("the journal: {error}") })
    }

    /// Whether the backend has a row of the key that a write to memory alone would leave there. It would come back with a restart of all
    /// nodes, so it has to go first.
    pub(super) fn leaves_row(&self, op: &PointOp<'_>) -> bool {
        self.engine.has_tiers()
            && self.store.can_rebuild_index()
            && (self.is_in_tiers(op) == Some(true) || self.engine.has_dropped(self.request.backend, self.location(op)))
    }

    /// What these writes leave to be removed.
    pub(super) fn left(&self, ops: &[PointOp<'_>], write_path: WritePath) -> Left {
        if !self.engine.has_tiers() {
            return Left::default();
        }
        let has_journal = self.engine.has_behind() && write_path != WritePath::Behind;
        let there = || ops.iter().filter_map(|op| self.is_in_tiers(op));
        Left {
            rows: !self.store.is_shared() && there().any(|in_tiers| in_tiers != write_path.is_in_tiers()),
            journal: has_journal && there().any(|in_tiers| in_tiers),
        }
    }

    pub(super) fn location(&self, op: &PointOp<'_>) -> RecordLocation {
        RecordLocation { namespace: self.request.namespace, backend: self.request.backend, hash: op.hash }
    }

    /// The level of a new cluster rises at once, which is waited for.
    ///
    /// # Errors
    /// A node of the first level would not know what to do with records in two tiers.
    pub(super) async fn check_level(&self, write_path: WritePath) -> Result<(), Fault> {
        let can_all = |state: &Arc<ClusterState>| state.level >= FeatureLevel::V1;
        // Else nobody would look for it after a restart of all nodes.
        let is_noted = !write_path.is_in_tiers()
            || self.request.backend != Backend::Memory
            || index_rebuild::note(self.node).await;
        if !is_noted {
            let reason = "the journal does not take a note".into();
            return Err(Fault::BackendDown { backend: self.request.backend, reason });
        }
        if !write_path.is_in_tiers() || can_all(&self.node.control.state()) {
            return Ok(());
        }
        let (mut states, wait) = (self.node.control.watch(), LEVEL_PATIENCE.min(self.deadline.remaining() / 2));
        if matches!(tokio::time::timeout(wait, states.wait_for(can_all)).await, Ok(Ok(_))) {
            return Ok(());
        }
        Err(Fault::Unsupported("write_through and write_behind work when all nodes are upgraded".into()))
    }
}
