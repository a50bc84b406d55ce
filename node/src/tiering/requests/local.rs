//! Serves requests on a local backend. The engine executes them as it does in memory, and the rows are written
//! afterwards.

use ringhold_engine::{Executed, Outcome, RecordLocation};
use ringhold_model::wire::{Action, Fault, PointOp};

use super::Serving;
use crate::tiering::{
    fault_of,
    local::{self, LocalKey},
    removals,
};

impl Serving<'_> {
    pub(super) async fn write_local(&self, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        if ops.iter().any(|op| stores(&op.action))
            && let Err(fault) = self.store.admit_write().map_err(|error| fault_of(self.request.backend, error, true))
        {
            return ops.iter().map(|_| Outcome::Failed(fault.clone())).collect();
        }
        let Executed { mut outcomes, commit } = match self.execute_with_values(ops).await {
            Ok(executed) => executed,
            Err(fault) => return ops.iter().map(|_| Outcome::Failed(fault.clone())).collect(),
        };
        let written = ops.iter().zip(&outcomes).filter(|(_, outcome)| has_row(outcome));
        let locations: Vec<RecordLocation> = written.map(|(op, _)| self.local_key(op).location).collect();
        // If the disk rejects a row, the value stays in the memory of all replicas and is retried, but the write is not
        // reported as successful.
        let writing = local::write(self.tiering, self.engine, &locations, self.deadline);
        if let Some(commit) = commit {
            let (outcome, _) = tokio::join!(commit, writing);
            outcome.settle(&mut outcomes);
            // Write again after the commit. The first pass skipped rows that would overwrite a key's old row, because
            // readers are served the old value until the new one is committed.
            local::write(self.tiering, self.engine, &locations, self.deadline).await;
        } else {
            writing.await;
        }
        outcomes
    }

    /// Waits until the writes would survive a restart of all nodes, that is, until their rows or journal entries are on
    /// the disks of all replicas. On failure, their outcomes become `Unknown`.
    pub(super) async fn wait_until_durable(&self, ops: &[PointOp<'_>], outcomes: &mut [Outcome], leaves_row: bool) {
        let (mut locations, mut is_removal) = (Vec::new(), leaves_row);
        let is_changed = |outcome: &Outcome| match outcome {
            Outcome::Deleted { found } => *found || leaves_row,
            Outcome::Edited { .. } => leaves_row,
            Outcome::Ran { has_written, .. } | Outcome::Committed { has_written, .. } => *has_written && leaves_row,
            outcome => has_row(outcome),
        };
        for (op, outcome) in ops.iter().zip(&*outcomes).filter(|(_, outcome)| is_changed(outcome)) {
            locations.push(self.local_key(op).location);
            is_removal |= !has_row(outcome);
        }
        if locations.is_empty() {
            return;
        }
        let (tiering, backend) = (self.tiering, self.request.backend);
        let here = async {
            let is_written = local::write(tiering, self.engine, &locations, self.deadline).await;
            if !is_written && locations.iter().any(|location| self.engine.is_unwritten(*location)) {
                return Err(Fault::Unknown);
            }
            removals::settled_at(tiering, backend, &locations, is_removal, self.deadline).await
        };
        let replicas = local::settled(tiering, backend, &locations, is_removal, self.deadline);
        if let (Err(_), _) | (_, Err(_)) = tokio::join!(here, replicas) {
            let changed = outcomes.iter_mut().filter(|outcome| is_changed(outcome));
            changed.for_each(|outcome| *outcome = Outcome::Failed(Fault::Unknown));
        }
    }

    /// Executes operations in the engine, after loading the current value into memory for those that need it.
    async fn execute_with_values(&self, ops: &[PointOp<'_>]) -> Result<Executed, Fault> {
        let needy: Vec<&PointOp<'_>> = ops.iter().filter(|op| needs_value(&op.action)).collect();
        let locks = self.tiering.stores.lock(needy.iter().map(|op| op.hash));
        let locks = tokio::time::timeout(self.deadline.remaining(), locks).await.map_err(|_| Fault::Overloaded)?;
        for op in needy {
            self.local_key(op).load_into_memory(self.store, self.deadline).await?;
        }
        let executed = self.engine.execute_with(
            &self.request_with(ops.to_vec()),
            self.terms.options,
            self.tiering.base.clock.now(),
        );
        drop(locks);
        Ok(executed)
    }

    /// Re-reads an item whose row did not match its stub.
    pub(super) async fn read_again(&self, op: &PointOp<'_>) -> Result<Outcome, Fault> {
        let key = self.local_key(op);
        match key.read(self.store, self.deadline).await? {
            // This node is a non-primary replica, and only the primary may fetch a lost value from other nodes. So fail
            // the read, with `ValueLost` if this node's disk has lost the value.
            Outcome::Failed(Fault::NotPrimary { .. }) if self.request.any_copy => {
                let is_lost = key.is_lost(self.store, self.deadline).await?;
                Err(if is_lost { Fault::ValueLost } else { Fault::NotCommitted })
            }
            outcome => Ok(outcome),
        }
    }

    pub(super) fn local_key<'a>(&'a self, op: &'a PointOp<'_>) -> LocalKey<'a> {
        LocalKey { tiering: self.tiering, engine: self.engine, location: self.location(op), key: op.key }
    }
}

pub(super) fn has_row(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::Stored { .. } | Outcome::Counted { .. } | Outcome::Swapped { .. } | Outcome::Touched { .. }
    )
}

fn stores(action: &Action<'_>) -> bool {
    matches!(action, Action::Set { .. } | Action::Swap { .. } | Action::Increment { .. })
}

/// Returns whether an action needs the item's value to be loaded from disk first. An increment does not: a value that
/// is short enough to be a 64-bit integer always stays in memory.
fn needs_value(action: &Action<'_>) -> bool {
    matches!(action, Action::Swap { .. } | Action::Touch { .. })
}
