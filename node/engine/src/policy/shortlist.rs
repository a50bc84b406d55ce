//! The division of a node's pools into active and idle ones. `eviction/idle.rs` maintains and uses it.

use std::sync::{Arc, atomic::AtomicUsize};

use super::{POOL_LISTS, Pool, Rank, UNCACHED, queues_of};

/// The active pools of one view, and a summary of the others.
#[derive(Debug, Default)]
pub(crate) struct Shortlist {
    /// The value of [`Occupied::changes`](super::Occupied::changes) for which this list holds.
    pub changes: u64,
    /// The default pool, and the other active pools that have records.
    pub pools: Vec<Arc<Pool>>,
    /// The positions of the active pools among the view's reservations.
    pub reserved: Vec<usize>,
    pub idle: Arc<IdlePools>,
}

/// Bounds on the pools that were idle at one time. They stay valid for the remaining ones when a pool becomes active,
/// and also when records are read, because that only raises their ranks.
#[derive(Debug, Default)]
pub(crate) struct IdlePools {
    /// For each pool of the view, the number of its watch if it was idle.
    pub watches: Vec<Option<u64>>,
    /// The bounds on each list in which unprotected pools have records.
    pub lists: [Option<ListBounds>; POOL_LISTS],
    /// Whether LFU aging is on in any of those pools.
    pub ages: bool,
    /// The items and bytes of the pools that reservations protect, including replicated records.
    pub protected: [u64; 2],
    /// The number of ranges that the node led, on which that protection depends.
    pub listed_ranges: u64,
    /// The number of pools that evictions have searched since. Every evicting thread adds to it.
    pub searched: AtomicUsize,
}

/// Bounds on one list of several pools.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListBounds {
    pub items: u64,
    pub bytes: u64,
    /// The most items in one pool.
    pub pool_items_max: u64,
    /// The lowest rank in the list's first queue.
    pub rank_min: Rank,
}

impl IdlePools {
    /// Widens the bounds to cover an unprotected pool.
    pub(crate) fn add(&mut self, pool: &Pool) {
        let open = (0..POOL_LISTS).filter(|list| pool.is_open(*list));
        // The pool's totals are much cheaper to read than a list's, which are spread over all shards.
        let (listed, has_one_list) = (pool.listed(), open.clone().count() == 1 && !pool.is_open(UNCACHED));
        for list in open {
            let none = ListBounds { items: 0, bytes: 0, pool_items_max: 0, rank_min: Rank::NONE };
            let bounds = self.lists[list].get_or_insert(none);
            let (items, bytes) =
                if has_one_list { (listed.items, listed.bytes) } else { (pool.items_of(list), pool.bytes_of(list)) };
            let rank = pool.lowest(queues_of(list).start).map_or(Rank::NONE, |(_, rank)| rank);
            bounds.items += items;
            bounds.bytes += bytes;
            bounds.pool_items_max = bounds.pool_items_max.max(items);
            bounds.rank_min = bounds.rank_min.min(rank);
            self.ages |= pool.ages();
        }
    }
}
