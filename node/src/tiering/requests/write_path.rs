//! Chooses where a write stores its value, from the item's strategy, its backend, and whether that backend is shared or
//! local.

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
use crate::tiering::{fault_of, index_rebuild};

/// Maximum time to wait for the nodes of a new cluster to report their feature level.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WritePath {
    /// The value is stored in memory only.
    Memory,
    /// The value is stored in a shared backend, and the engine holds a stub.
    Shared,
    /// The value is replicated in memory, and each node then writes it to its own disk.
    Disk,
    /// Write-through: the value is stored in the backend first, and then cached in memory.
    Tiers,
    /// Write-behind: the value is stored in memory and the journals, and later flushed to a shared backend.
    Behind,
    /// Write-behind to a local backend: the value is cached in memory first, and each node then writes its row.
    LocalBehind,
}

/// The kinds of outdated rows that a write leaves behind. They must be removed separately, because the write does not
/// overwrite them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StaleRows {
    /// Whether an old row remains on this node's disk because the item's strategy changed, and with it the folder of
    /// its row. This never applies to a shared backend, where the old row is removed before the write.
    pub(super) rows: bool,
    /// Whether an old row remains in the write-behind journals.
    pub(super) journal: bool,
}

impl StaleRows {
    pub(super) fn and(self, other: Self) -> Self {
        Self { rows: self.rows || other.rows, journal: self.journal || other.journal }
    }

    pub(super) fn is_any(self) -> bool {
        self.rows || self.journal
    }
}

impl WritePath {
    /// Returns the record's form (plain or stub) and the bytes of the value that the engine keeps in memory. `stamp` is
    /// the stamp of the record's row, if it has one.
    pub(super) fn kept(self, stamp: Version, value: &[u8]) -> (Form, &[u8]) {
        let stub = |tier| Stub { stamp, size: value.len() as u64, tier }.into();
        match self {
            Self::Memory | Self::Disk => (Form::default(), value),
            Self::Shared => (stub(Tier::Backend), &[]),
            Self::Tiers | Self::LocalBehind => (stub(Tier::Both), value),
            Self::Behind => (stub(Tier::Dirty), value),
        }
    }

    /// Returns whether the item is stored in both memory and a backend.
    pub(super) fn is_in_tiers(self) -> bool {
        self == Self::Tiers || self.is_behind()
    }

    /// Returns whether this is one of the write-behind paths.
    pub(super) fn is_behind(self) -> bool {
        matches!(self, Self::Behind | Self::LocalBehind)
    }

    /// Returns whether the row is written to the backend before the record is stored in the engine.
    pub(super) fn has_row(self) -> bool {
        matches!(self, Self::Shared | Self::Tiers)
    }
}

impl Serving<'_> {
    /// Returns where an operation stores its value. An increment or TTL change follows the existing item's strategy,
    /// and a set or swap follows the strategy of its new value.
    pub(super) fn write_path(&self, op: &PointOp<'_>) -> WritePath {
        let asks = |record: &NewRecord<'_>| record.strategy.filter(|strategy| strategy.is_in_tiers());
        let there = || self.engine.in_tiers(self.location(op), op.key, self.tiering.base.clock.now());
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
            // A delete is always written through, so that the item cannot come back from its row.
            Action::Delete { .. } => there().flatten().map(|_| Strategy::WriteThrough),
            Action::Increment { record, .. } => there().unwrap_or_else(|| asks(record)),
        };
        match self.request.backend {
            _ if strategy == Some(Strategy::WriteBehind) && self.store.is_shared() => WritePath::Behind,
            // A local disk needs no journal. Unless the write may be acknowledged from memory, it is written through.
            _ if strategy == Some(Strategy::WriteBehind) && self.defers_rows => WritePath::LocalBehind,
            _ if strategy.is_some() => WritePath::Tiers,
            Backend::Memory => WritePath::Memory,
            _ if self.store.is_shared() => WritePath::Shared,
            _ => WritePath::Disk,
        }
    }

    /// Returns whether the existing record is a write-through or write-behind item, or `None` if there is no record.
    pub(super) fn is_in_tiers(&self, op: &PointOp<'_>) -> Option<bool> {
        let there = self.engine.in_tiers(self.location(op), op.key, self.tiering.base.clock.now());
        there.map(|strategy| strategy.is_some())
    }

    /// Checks that a write-behind write can be accepted.
    ///
    /// # Errors
    /// `Overloaded` if too many items are dirty, and `BackendDown` if the journal or the local disk is unavailable.
    pub(super) fn check_behind(&self, op: &PointOp<'_>) -> Result<(), Fault> {
        let (stores, backend) = (&self.tiering.stores, self.request.backend);
        if !self.store.is_shared() {
            return self.store.check_available().map_err(|error| fault_of(self.store.backend(), error, true));
        }
        if !self.engine.has_room_behind(self.request.namespace, stores.behind.max)
            && !self.engine.is_dirty(self.location(op))
        {
            return Err(Fault::Overloaded);
        }
        let journal = stores.journal.as_ref().ok_or(Fault::Malformed)?;
        journal
            .check_available()
            .map_err(|error| Fault::BackendDown { backend, reason: format!("the journal: {error}") })
    }

    /// Returns whether the key has a row in the backend that a memory-only write would leave behind. The row must be
    /// removed first, or a restart of all nodes would restore it.
    pub(super) fn leaves_row(&self, op: &PointOp<'_>) -> bool {
        self.engine.has_tiers()
            && self.store.can_rebuild_index()
            && (self.is_in_tiers(op) == Some(true) || self.engine.has_dropped(self.request.backend, self.location(op)))
    }

    /// Returns which kinds of outdated rows these writes leave behind for the caller to remove.
    pub(super) fn stale(&self, ops: &[PointOp<'_>], write_path: WritePath) -> StaleRows {
        if !self.engine.has_tiers() {
            return StaleRows::default();
        }
        // Even a key without a record may still have the row of its previous value.
        if self.defers_rows && ops.iter().any(|op| matches!(op.action, Action::Delete { .. })) {
            return StaleRows { rows: true, journal: true };
        }
        let has_journal = self.engine.has_behind() && !write_path.is_behind();
        let there = || ops.iter().filter_map(|op| self.is_in_tiers(op));
        StaleRows {
            rows: !self.store.is_shared() && there().any(|in_tiers| in_tiers != write_path.is_in_tiers()),
            journal: has_journal && there().any(|in_tiers| in_tiers),
        }
    }

    pub(super) fn location(&self, op: &PointOp<'_>) -> RecordLocation {
        RecordLocation { namespace: self.request.namespace, backend: self.request.backend, hash: op.hash }
    }

    /// Checks that all nodes support write-through and write-behind items, if `write_path` needs that. A new cluster
    /// raises its feature level right after it forms, so this waits briefly.
    ///
    /// # Errors
    /// A node's release is too old for such items, or the journal could not record that they are in use.
    pub(super) async fn check_level(&self, write_path: WritePath) -> Result<(), Fault> {
        let can_all = |state: &Arc<ClusterState>| state.level >= FeatureLevel::WRITE_STRATEGIES;
        // Record in the journal that `memory` has items in a backend. Otherwise the backend would not be scanned for
        // them after a restart of all nodes.
        let is_noted = !write_path.is_in_tiers()
            || self.request.backend != Backend::Memory
            || index_rebuild::record_tiers(self.tiering).await;
        if !is_noted {
            let reason = "the journal does not take a note".into();
            return Err(Fault::BackendDown { backend: self.request.backend, reason });
        }
        if !write_path.is_in_tiers() || can_all(&self.tiering.base.control.state()) {
            return Ok(());
        }
        let (mut states, wait) = (self.tiering.base.control.watch(), LEVEL_TIMEOUT.min(self.deadline.remaining() / 2));
        if matches!(tokio::time::timeout(wait, states.wait_for(can_all)).await, Ok(Ok(_))) {
            return Ok(());
        }
        Err(Fault::Unsupported("write_through and write_behind work when all nodes are upgraded".into()))
    }
}
