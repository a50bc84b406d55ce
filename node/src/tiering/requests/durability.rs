//! Collects the writes of a request that must reach the replicas' disks, and waits for all of them before the response.

use std::collections::HashMap;

use ringhold_engine::{Outcome, RecordLocation};
use ringhold_model::wire::{Fault, PointOp};

use super::{
    Serving, is_write,
    plan::{Plan, WritePath},
};
use crate::tiering::{
    local::{self, Removal},
    removals,
};

/// The writes that the response waits for.
#[derive(Default)]
pub(super) struct Awaited<'a> {
    /// By the hashes of their keys.
    pub keys: HashMap<u64, DiskWait>,
    removals: Vec<Removal<'a>>,
}

/// The state that a key must reach on the disks before its write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiskWait {
    /// They have written its row.
    Written,
    /// They have also deleted the row of the record that a write has removed.
    Removed,
    /// They have also deleted a row that may be left from earlier, even if the write found no record.
    Cleared,
}

impl Awaited<'_> {
    pub(super) fn add(&mut self, hash: u64, wait: DiskWait) {
        self.keys.entry(hash).and_modify(|known| *known = wait.max(*known)).or_insert(wait);
    }
}

impl Serving<'_> {
    /// Notes, before a write begins, the rows that it leaves on the replicas' disks or that an unconfirmed removal has left there.
    pub(super) fn before_write(&self, op: &PointOp<'_>, plan: Plan) {
        let space = (self.request.namespace, self.request.backend);
        if plan.leaves_local_row {
            let removal =
                self.tiering.unconfirmed.begin(space, Some(self.tiering.base.control.state().range_of(op.hash)));
            self.awaited.lock().removals.push(removal);
        }
        let follows_removal =
            || self.space.ignores_disks(plan.path) && self.tiering.follows_removal(self.engine, space, op.hash);
        if plan.leaves_local_row || follows_removal() {
            self.awaited.lock().add(op.hash, DiskWait::Cleared);
        }
    }

    /// Notes what the response waits for after writes on this path.
    pub(super) fn after_writes(&self, ops: &[PointOp<'_>], path: WritePath, is_written: impl Iterator<Item = bool>) {
        let waits = self.space.waits_for_disks(path) && !(path.is_behind() && self.may_acknowledge(ops, is_written));
        for op in ops {
            // Another request may have stored the key between the plan and the write.
            if !path.is_behind() && self.has_dropped_local_row(op) {
                self.awaited.lock().add(op.hash, DiskWait::Cleared);
            } else if waits {
                self.awaited.lock().add(op.hash, DiskWait::Written);
            }
        }
    }

    /// Waits until the writes would survive a restart of all nodes, that is, until their rows or journal entries are on
    /// the disks of all replicas. On failure, their outcomes become `Unknown`.
    pub(super) async fn await_disks(&self, outcomes: &mut [Outcome]) {
        let Awaited { keys, removals } = std::mem::take(&mut *self.awaited.lock());
        let (mut positions, mut locations, mut is_removal) = (Vec::new(), Vec::new(), false);
        for (at, (op, outcome)) in self.request.ops.iter().zip(&*outcomes).enumerate() {
            let Some(wait) = keys.get(&op.hash) else { continue };
            let is_deleted = matches!(outcome, Outcome::Deleted { found } if *found || *wait == DiskWait::Cleared);
            if is_deleted || (has_written(outcome) && is_write(&op.action)) {
                positions.push(at);
                locations.push(self.location(op));
                is_removal |= is_deleted || *wait != DiskWait::Written;
            }
        }
        locations.dedup();
        if !locations.is_empty() && !self.are_durable(&locations, is_removal).await {
            positions.into_iter().for_each(|at| outcomes[at] = Outcome::Failed(Fault::Unknown));
        }
        if !outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(Fault::Unknown))) {
            removals.into_iter().for_each(Removal::confirm);
        }
    }

    async fn are_durable(&self, locations: &[RecordLocation], is_removal: bool) -> bool {
        let (tiering, backend) = (self.tiering, self.request.backend);
        let here = async {
            let is_written = local::write(tiering, self.engine, locations, self.deadline).await;
            if !is_written && locations.iter().any(|location| self.engine.is_unwritten(*location)) {
                return Err(Fault::Unknown);
            }
            removals::settled_at(tiering, backend, locations, is_removal, self.deadline).await
        };
        let replicas = local::settled(tiering, backend, locations, is_removal, self.deadline);
        matches!(tokio::join!(here, replicas), (Ok(_), Ok(_)))
    }
}

/// Returns whether a write other than a delete may have changed its record.
pub(super) fn has_written(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ran { has_written, .. } | Outcome::Committed { has_written, .. } => *has_written,
        Outcome::Stored { .. }
        | Outcome::Counted { .. }
        | Outcome::Swapped { .. }
        | Outcome::Touched { .. }
        | Outcome::Edited { .. } => true,
        _ => false,
    }
}
