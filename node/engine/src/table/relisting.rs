//! The progress of a shard whose eviction lists are catching up with changes of primary. `eviction/listing.rs` does the
//! work.

use std::{cmp::Reverse, collections::BinaryHeap};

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
