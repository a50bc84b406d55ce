//! Handles keys that may exist in the backend but are not indexed yet, because an [index
//! rebuild](crate::tiering::index_rebuild) is running.

use std::collections::BTreeSet;

use ringhold_model::{
    config::Backend,
    wire::{Action, Fault, PointOp},
};

use super::Serving;
use crate::tiering::index_rebuild::{IncompleteRanges, Index};

impl Serving<'_> {
    /// Prepares a request for ranges whose index may be incomplete. Where this node is the primary, it creates stubs
    /// for the request's keys from the backend's rows.
    ///
    /// A non-primary replica cannot create stubs, so a miss there may be wrong. Returns the positions of the operations
    /// to which that applies. They must be determined before the reads, because a rebuild that finished just after a
    /// read would make its miss look reliable.
    ///
    /// # Errors
    /// The backend could not be checked, so none of the operations can be executed.
    pub(super) async fn complete_index(&self) -> Result<Vec<usize>, Fault> {
        let (stores, is_memory) = (&self.tiering.stores, self.request.backend == Backend::Memory);
        let primaries_lack = !is_memory || stores.may_lack_items();
        let replicas_lack = is_memory && stores.replicas_lacking_since() != 0;
        let index =
            (primaries_lack || replicas_lack).then(|| Index::of(self.tiering, self.engine, self.request.backend));
        let Some(index) = index.flatten().filter(|index| !index.has_no_rows()) else { return Ok(Vec::new()) };
        let ranges = self.request.ops.iter().map(|op| index.range_of(op.hash));
        index.wait_for_engine(ranges.clone(), self.deadline).await?;
        let incomplete = if is_memory { index.incomplete_replicas(ranges.clone()) } else { IncompleteRanges::new() };
        let unsure = ranges.enumerate().filter(|(_, range)| incomplete.contains_key(range)).map(|(at, _)| at).collect();
        if primaries_lack {
            self.adopt_missing(&index).await?;
        }
        Ok(unsure)
    }

    /// Indexes the backend's rows for the request's keys, in the incomplete ranges that this node leads.
    async fn adopt_missing(&self, index: &Index<'_>) -> Result<(), Fault> {
        let is_memory = self.request.backend == Backend::Memory;
        // Look up only the keys whose operation depends on the existing item, except in `memory`. There, even a plain
        // set must know whether its key has an old row: it writes no row that would overwrite that one, so it has to
        // remove it. A held key was looked up when it was acquired, and another lookup would wait for its own transaction.
        let is_wanted = |op: &&PointOp<'_>| (is_memory || depends(op)) && !op.action.continues_transaction();
        let wanted = || self.request.ops.iter().filter(is_wanted);
        let incomplete = index.incomplete(wanted().map(|op| index.range_of(op.hash)));
        if incomplete.is_empty() {
            return Ok(());
        }
        let lacking = wanted().filter(|op| incomplete.contains_key(&index.range_of(op.hash)));
        let keys: BTreeSet<(u64, &str)> = lacking.map(|op| (op.hash, op.key)).collect();
        let keys: Vec<_> = keys.into_iter().collect();
        let lock = self.tiering.stores.lock(keys.iter().map(|(hash, _)| *hash));
        let _locks =
            tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::BehindSlowBackend)?;
        index.adopt(self.request.namespace, &keys, &incomplete, self.deadline).await.map(drop)
    }
}

/// Returns whether an operation depends on the existing item. All do, except an unconditional set that does not keep
/// the old TTL.
fn depends(op: &PointOp<'_>) -> bool {
    !matches!(&op.action, Action::Set { record, .. } if record.when.is_empty() && !record.ttl.is_kept())
}
