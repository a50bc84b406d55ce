//! The progress of the eviction lists in catching up with changes of primary. `eviction/listing.rs` does the work.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;

use crate::table::tick_history::TickHistory;

/// The progress of the whole node. The counters are changed under the affected shard's lock and read as hints, with
/// relaxed ordering.
#[derive(Debug, Default)]
pub(crate) struct RelistingProgress {
    lagging_shards: AtomicU64,
    listed_ranges: AtomicU64,
    /// The past ticks, from which the records that enter the lists get their ranks.
    history: Mutex<TickHistory>,
}

impl RelistingProgress {
    /// Returns one bit for each shard whose eviction lists lag behind a change of primary.
    #[inline]
    pub(crate) fn lagging_shards(&self) -> u64 {
        self.lagging_shards.load(Relaxed)
    }

    pub(crate) fn mark_lagging(&self, shard: usize) {
        self.lagging_shards.fetch_or(1 << shard, Relaxed);
    }

    pub(crate) fn mark_caught_up(&self, shard: usize) {
        self.lagging_shards.fetch_and(!(1 << shard), Relaxed);
    }

    /// Returns the number of ranges whose records may be in the eviction lists.
    #[inline]
    pub(crate) fn listed_ranges(&self) -> u64 {
        self.listed_ranges.load(Relaxed)
    }

    /// Updates [`Self::listed_ranges`] after a change of one range.
    pub(crate) fn recount_range(&self, was_counted: bool, is_counted: bool) {
        match (was_counted, is_counted) {
            (false, true) => _ = self.listed_ranges.fetch_add(1, Relaxed),
            (true, false) => _ = self.listed_ranges.fetch_sub(1, Relaxed),
            _ => {}
        }
    }

    /// Samples the node's tick counter; see [`TickHistory::note`].
    pub(crate) fn sample_ticks(&self, ticks: &AtomicU64, wall_ms: u64) {
        self.history.lock().note(ticks, wall_ms);
    }

    /// Estimates the tick at a past time.
    pub(crate) fn tick_at(&self, wall_ms: u64) -> u64 {
        self.history.lock().tick_at(wall_ms)
    }
}

/// How far a range's records have followed its latest change of primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relisting {
    /// The range waits for its shard's next pass.
    Waiting,
    /// The current pass covers the range.
    Running,
    /// All records are listed if the range is, and none otherwise.
    Done,
}

/// One pass over a shard's slots.
#[derive(Debug)]
pub(crate) struct RelistingPass {
    /// The next slot to examine, or `None` when all have been examined.
    pub next: Option<u32>,
    /// The records that wait to enter the lists, the oldest first. A heap spreads the cost of sorting over all slices.
    pub entrants: BinaryHeap<Reverse<Entrant>>,
}

/// A record that waits to enter its eviction list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entrant {
    /// The record's `entry_order` when its slot was examined.
    pub order: (u64, u64),
    pub at: u32,
}
