//! Gathers the state that `plan` decides on, and checks that a write can be accepted on its path.

use ringhold_engine::{Presence, RecordLocation, Rows};
use ringhold_model::{
    config::Backend,
    wire::{Action, Fault, PointOp},
};

use super::{
    Serving,
    plan::{Disks, Intent, Key, Plan, WritePath},
};
use crate::tiering::{fault_of, index_rebuild};

/// Returns what a set or delete does. Any other write counts as keeping a record in memory.
pub(super) fn intent_of(op: &PointOp<'_>) -> Intent {
    match &op.action {
        Action::Set { record, .. } => Intent::Store(record.strategy),
        Action::Delete { .. } => Intent::Remove,
        _ => Intent::Store(None),
    }
}

impl Serving<'_> {
    pub(super) fn location(&self, op: &PointOp<'_>) -> RecordLocation {
        RecordLocation { namespace: self.request.namespace, backend: self.request.backend, hash: op.hash }
    }

    pub(super) fn presence(&self, op: &PointOp<'_>) -> Presence {
        self.engine.presence(self.location(op), op.key, self.tiering.base.clock.now())
    }

    pub(super) fn write_path(&self, op: &PointOp<'_>, intent: Intent) -> WritePath {
        self.space.path(intent, || self.presence(op))
    }

    /// Plans a write for the present state of its key.
    pub(super) fn plan(&self, op: &PointOp<'_>, intent: Intent, path: WritePath) -> Plan {
        let (engine, location) = (self.engine, self.location(op));
        let disks = engine.has_had_local_rows(location.namespace, location.backend).then(|| Disks {
            is_pending: engine.is_dirty(location) || engine.is_unwritten(location),
            may_have_orphan: self.request.retry || self.has_dropped_local_row(op),
        });
        let has_outdated_row = path == WritePath::Memory && engine.has_tiers() && engine.has_outdated_row(location);
        self.space.plan(path, intent, Key { presence: self.presence(op), has_outdated_row, disks })
    }

    /// Returns whether this node's disk has a row of this key that is waiting to be deleted.
    pub(super) fn has_dropped_local_row(&self, op: &PointOp<'_>) -> bool {
        let rows = if self.store.is_shared() { Rows::Journal } else { self.request.backend.into() };
        self.engine.has_dropped(rows, self.location(op))
    }

    /// Checks that this node's disk takes writes.
    pub(super) fn check_disk(&self) -> Result<(), Fault> {
        self.store.admit_write().map_err(|error| fault_of(self.store.backend(), error, true))
    }

    /// Checks that a write-behind write can be accepted.
    ///
    /// # Errors
    /// `BacklogFull` if too many items or bytes are pending, and `BackendDown` if the journal or the local disk is unavailable.
    pub(super) fn check_behind(&self, op: &PointOp<'_>) -> Result<(), Fault> {
        let (stores, backend) = (&self.tiering.stores, self.request.backend);
        // A transaction has passed the limits when it was prepared.
        let is_limited = op.action.decided_transaction().is_none();
        if is_limited && !self.engine.has_room_to_pin(self.location(op)) {
            return Err(Fault::BacklogFull);
        }
        if !self.store.is_shared() {
            return self.check_disk();
        }
        if is_limited
            && !self.engine.has_room_behind(self.request.namespace, stores.behind.max)
            && !self.engine.is_dirty(self.location(op))
        {
            return Err(Fault::BacklogFull);
        }
        let journal = stores.journal.as_ref().ok_or(Fault::Malformed)?;
        journal.admit_write().map_err(|error| Fault::BackendDown { backend, reason: format!("the journal: {error}") })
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
