//! Keys whose items may be in the backend although the index does not know them yet: see [`crate::tiering::index_rebuild`].

use std::collections::BTreeSet;

use ringhold_model::{
    config::Backend,
    wire::{Action, Fault, PointOp},
};

use super::Serving;
use crate::tiering::index_rebuild::{Index, Open};

impl Serving<'_> {
    /// Prepares the frame's reads, and returns the places of those for which a miss proves nothing: this node is a replica of a range
    /// whose index may still be incomplete. That is decided before the reads, because the last records and the mark may arrive just after.
    ///
    /// # Errors
    /// It is not known what the backend has: nothing can be done then.
    pub(super) async fn complete_index(&self) -> Result<Vec<usize>, Fault> {
        let (stores, is_memory) = (&self.node.stores, self.request.backend == Backend::Memory);
        let primaries_lack = !is_memory || stores.may_lack_items();
        let replicas_lack = is_memory && stores.replicas_lacking_since() != 0;
        let index = (primaries_lack || replicas_lack).then(|| Index::of(self.node, self.engine, self.request.backend));
        let Some(index) = index.flatten() else { return Ok(Vec::new()) };
        let ranges = self.request.ops.iter().map(|op| index.range_of(op.hash));
        index.wait_for_engine(ranges.clone(), self.deadline).await?;
        let open = if is_memory { index.open_replicas(ranges.clone()) } else { Open::new() };
        let unsure = ranges.enumerate().filter(|(_, range)| open.contains_key(range)).map(|(at, _)| at).collect();
        if primaries_lack {
            self.adopt_missing(&index).await?;
        }
        Ok(unsure)
    }

    /// Takes in what the backend has of the frame's keys, in the ranges that this node leads.
    async fn adopt_missing(&self, index: &Index<'_>) -> Result<(), Fault> {
        let is_memory = self.request.backend == Backend::Memory;
        // A record in memory alone takes no row's place.
        let wanted = || self.request.ops.iter().filter(|op| is_memory || depends(op));
        let open = index.open(wanted().map(|op| index.range_of(op.hash)));
        if open.is_empty() {
            return Ok(());
        }
        let lacking = wanted().filter(|op| open.contains_key(&index.range_of(op.hash)));
        let keys: BTreeSet<(u64, &str)> = lacking.map(|op| (op.hash, op.key)).collect();
        let keys: Vec<_> = keys.into_iter().collect();
        let lock = self.node.stores.lock(keys.iter().map(|(hash, _)| *hash));
        let _order = tokio::time::timeout(self.deadline.remaining(), lock).await.map_err(|_| Fault::Overloaded)?;
        index.adopt(self.request.namespace, &keys, &open, self.deadline).await.map(drop)
    }
}

/// A set does the same whatever is there, unless it has conditions or keeps the TTL.
fn depends(op: &PointOp<'_>) -> bool {
    !matches!(&op.action, Action::Set { record, .. } if record.when.is_empty() && !record.ttl.is_kept())
}
