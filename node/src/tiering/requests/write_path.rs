//! Chooses where a write stores its value, from the item's strategy, its backend, and whether that backend is shared or
//! local.

use ringhold_engine::{RecordLocation, Rows};
use ringhold_model::{
    Version,
    config::{Backend, Strategy},
    value::{Form, Stub, Tier},
    wire::{Action, Fault, NewRecord, PointOp},
};

use super::Serving;
use crate::tiering::{fault_of, index_rebuild, local::Removal};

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
            Action::Get
            | Action::Peek
            | Action::Pick(_)
            | Action::Latest
            | Action::PeekLatest
            | Action::Claim { .. } => None,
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
    /// `Overloaded` if too many items or bytes are pending, and `BackendDown` if the journal or the local disk is unavailable.
    pub(super) fn check_behind(&self, op: &PointOp<'_>) -> Result<(), Fault> {
        let (stores, backend) = (&self.tiering.stores, self.request.backend);
        if !self.engine.has_room_to_pin(self.location(op)) {
            return Err(Fault::Overloaded);
        }
        if !self.store.is_shared() {
            return self.store.admit_write().map_err(|error| fault_of(self.store.backend(), error, true));
        }
        if !self.engine.has_room_behind(self.request.namespace, stores.behind.max)
            && !self.engine.is_dirty(self.location(op))
        {
            return Err(Fault::Overloaded);
        }
        let journal = stores.journal.as_ref().ok_or(Fault::Malformed)?;
        journal.admit_write().map_err(|error| Fault::BackendDown { backend, reason: format!("the journal: {error}") })
    }

    /// Returns whether the key has a row in the backend that a memory-only write would leave behind. The row must be
    /// removed first, or a restart of all nodes would restore it.
    pub(super) fn leaves_row(&self, op: &PointOp<'_>) -> bool {
        self.engine.has_tiers()
            && self.store.can_rebuild_index()
            && (self.is_in_tiers(op) == Some(true) || self.engine.has_outdated_row(self.location(op)))
    }

    /// Returns whether the disks of the replicas may have a row of this key that the write does not overwrite. The write must
    /// then wait until that row is gone.
    pub(super) fn leaves_local_row(&self, op: &PointOp<'_>, write_path: WritePath) -> bool {
        let (location, is_shared) = (self.location(op), self.store.is_shared());
        if write_path == WritePath::Behind || !self.engine.has_had_local_rows(location.namespace, location.backend) {
            return false;
        }
        let is_left = match self.is_in_tiers(op) {
            // Any write-behind item may still have its row in a journal.
            Some(in_tiers) if is_shared => in_tiers,
            Some(in_tiers) => in_tiers != write_path.is_in_tiers(),
            // An earlier removal may have timed out before all disks had confirmed it.
            None => {
                matches!(op.action, Action::Delete { .. })
                    || self.engine.is_dirty(location)
                    || self.engine.is_unwritten(location)
            }
        };
        // A retry finds the record that its first attempt has stored, and not the one that it has replaced.
        is_left || self.request.retry || self.has_dropped_local_row(op)
    }

    /// Registers writes that leave rows on the replicas' disks.
    pub(super) fn begin_removals(&self, ops: &[PointOp<'_>]) -> Vec<Removal<'_>> {
        let (space, state) = ((self.request.namespace, self.request.backend), self.tiering.base.control.state());
        ops.iter().map(|op| self.tiering.unconfirmed.begin(space, Some(state.range_of(op.hash)))).collect()
    }

    /// Returns whether a write must ask the replicas only because an unconfirmed removal may have left a row of its key. A write to
    /// the nodes' own disks asks them in any case.
    pub(super) fn follows_removal(&self, op: &PointOp<'_>, write_path: WritePath) -> bool {
        let is_elsewhere = write_path == WritePath::Memory || (self.store.is_shared() && !write_path.is_behind());
        is_elsewhere
            && self.tiering.follows_removal(self.engine, (self.request.namespace, self.request.backend), op.hash)
    }

    /// Returns whether this node's disk has a row of this key that is waiting to be deleted.
    pub(super) fn has_dropped_local_row(&self, op: &PointOp<'_>) -> bool {
        let rows = if self.store.is_shared() { Rows::Journal } else { self.request.backend.into() };
        self.engine.has_dropped(rows, self.location(op))
    }

    pub(super) fn location(&self, op: &PointOp<'_>) -> RecordLocation {
        RecordLocation { namespace: self.request.namespace, backend: self.request.backend, hash: op.hash }
    }

    /// Records in the journal that `memory` has items in a backend, if `write_path` stores one there. Otherwise the
    /// backend would not be scanned for them after a restart of all nodes.
    ///
    /// # Errors
    /// The journal could not record it.
    pub(super) async fn note_tiers(&self, write_path: WritePath) -> Result<(), Fault> {
        let is_noted = !write_path.is_in_tiers()
            || self.request.backend != Backend::Memory
            || index_rebuild::record_tiers(self.tiering).await;
        if !is_noted {
            let reason = "the journal does not take a note".into();
            return Err(Fault::BackendDown { backend: self.request.backend, reason });
        }
        Ok(())
    }
}
