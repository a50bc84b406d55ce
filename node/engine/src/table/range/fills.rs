//! The progress of the fills that a primary is running, for status reports.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ringhold_model::{
    NodeId, RangeId,
    wire::{Fill, Filled},
};

/// The running fills of one range. Usually there are none.
#[derive(Debug, Default)]
pub(crate) struct Fills(Vec<Filling>);

#[derive(Clone, Copy, Debug)]
struct Filling {
    to: NodeId,
    began_ms: u64,
    records: u64,
    bytes: u64,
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
        self.0.push(Filling { to, began_ms: now_ms, records: 0, bytes: 0 });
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
