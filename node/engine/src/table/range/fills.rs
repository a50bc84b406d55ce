//! The state of a range's fill: its progress at the primary, and the room that the pending member has reserved.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{
    NodeId, RangeId,
    wire::{Fill, Filled},
};

use crate::{policy::Pool, records::Budget, replica::message::Inventory};

/// The room that a pending member has reserved for its next chunk.
#[derive(Debug, Default)]
pub(crate) struct ChunkRoom {
    /// The items and bytes in each pool.
    pub pools: Vec<(Arc<Pool>, u64, u64)>,
    /// The monotonic time at which the room is released if no chunk has arrived.
    pub until_ms: u64,
}

impl ChunkRoom {
    pub(crate) fn release(&mut self, total: &Budget) {
        for (pool, items, bytes) in std::mem::take(&mut self.pools) {
            pool.release(total, items, bytes);
        }
    }
}

/// The running fills of one range. Usually there are none.
#[derive(Debug, Default)]
pub(crate) struct Fills(Vec<Filling>);

#[derive(Debug)]
struct Filling {
    to: NodeId,
    began_ms: u64,
    records: u64,
    bytes: u64,
    /// The size of the chunk that the last `Prepare` has announced.
    announced_bytes: Option<usize>,
    /// The member's response to the last `Prepare`, until a chunk uses it.
    prepared: Option<Inventory>,
}

/// The totals of all completed fills. The counters are independent statistics, so they use relaxed ordering.
#[derive(Debug, Default)]
pub(crate) struct FilledSums {
    ranges: AtomicU64,
    records: AtomicU64,
    bytes: AtomicU64,
}

impl Fills {
    /// Starts or restarts tracking the fill of the node `to`.
    pub(crate) fn begin(&mut self, to: NodeId, now_ms: u64) {
        self.0.retain(|fill| fill.to != to);
        self.0.push(Filling { to, began_ms: now_ms, records: 0, bytes: 0, announced_bytes: None, prepared: None });
    }

    /// Notes the size of the chunk for which the member is asked to make room.
    pub(crate) fn announce(&mut self, to: NodeId, chunk_bytes: usize) {
        if let Some(fill) = self.0.iter_mut().find(|fill| fill.to == to) {
            fill.announced_bytes = Some(chunk_bytes);
        }
    }

    /// Returns the size of the chunk that was announced last.
    pub(crate) fn announced_bytes(&self, to: NodeId) -> Option<usize> {
        self.0.iter().find(|fill| fill.to == to)?.announced_bytes
    }

    /// Stores a member's response to `Prepare`.
    pub(crate) fn set_prepared(&mut self, to: NodeId, inventory: &Inventory) {
        if let Some(fill) = self.0.iter_mut().find(|fill| fill.to == to) {
            fill.prepared = Some(inventory.clone());
        }
    }

    /// Returns whether the member has made room for a chunk.
    pub(crate) fn is_prepared(&self, to: NodeId) -> bool {
        self.0.iter().any(|fill| fill.to == to && fill.prepared.is_some())
    }

    /// Takes the member's response to `Prepare`, if it is for the chunk that starts at the hash `from`.
    pub(crate) fn take_prepared(&mut self, to: NodeId, from: u64) -> Option<Inventory> {
        let inventory = self.0.iter_mut().find(|fill| fill.to == to)?.prepared.take()?;
        (inventory.from == from && inventory.until.is_none_or(|until| until > from)).then_some(inventory)
    }

    /// Counts an acknowledged chunk.
    pub(crate) fn taken(&mut self, to: NodeId, records: u64, bytes: u64) {
        if let Some(fill) = self.0.iter_mut().find(|fill| fill.to == to) {
            fill.records += records;
            fill.bytes += bytes;
        }
    }

    /// Ends a fill and adds it to the totals.
    pub(crate) fn complete(&mut self, to: NodeId, sums: &FilledSums) {
        let Some(at) = self.0.iter().position(|fill| fill.to == to) else { return };
        let fill = self.0.remove(at);
        sums.ranges.fetch_add(1, Relaxed);
        sums.records.fetch_add(fill.records, Relaxed);
        sums.bytes.fetch_add(fill.bytes, Relaxed);
    }

    /// Forgets the fills of nodes that are no longer pending members.
    pub(crate) fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.0.retain(|fill| is_member(fill.to));
    }

    pub(crate) fn report(&self, range: RangeId, records_total: u64, now_ms: u64) -> impl Iterator<Item = Fill> + '_ {
        self.0.iter().map(move |fill| Fill {
            range,
            to: fill.to,
            records: fill.records,
            records_total,
            bytes: fill.bytes,
            elapsed_ms: now_ms.saturating_sub(fill.began_ms),
        })
    }
}

impl FilledSums {
    pub(crate) fn report(&self) -> Filled {
        let read = |sum: &AtomicU64| sum.load(Relaxed);
        Filled { ranges: read(&self.ranges), records: read(&self.records), bytes: read(&self.bytes) }
    }
}
