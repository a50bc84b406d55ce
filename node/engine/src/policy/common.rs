//! Policy state that spans shards. The atomics are relaxed, because each is only a hint or a count, and the shard locks
//! protect the items themselves. A single-threaded caller sees exact values.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use ringhold_model::config::LfuAging;

use super::ghost::Ghosts;

/// The policy state that all shards of a pool share.
///
/// Fields are named for the policies that use them.
#[derive(Debug, Default)]
pub(crate) struct Common {
    /// SIEVE: the number of the pass that the eviction hand is currently making over the pool's items.
    pub round: AtomicU64,
    /// S3-FIFO: the number of items in the small queue, over all shards.
    pub small_items: AtomicU64,
    /// S3-FIFO: the number of items in the main queue, over all shards.
    pub main_items: AtomicU64,
    /// S3-FIFO: the hashes recently evicted from the small queue.
    pub ghosts: Mutex<Ghosts>,
    /// S3-FIFO: whether anything has been evicted yet.
    pub has_evicted: AtomicBool,
    /// W-TinyLFU: the number of items in the window, probation and protected segments.
    pub segments: [AtomicU64; 3],
    /// W-TinyLFU: the share of all items that the window has gained beyond its minimum.
    pub window_growth: AtomicU64,
    /// LFU: whether dynamic aging is on. Written when the config changes.
    pub lfu_ages: AtomicBool,
    /// LFU: the highest priority of any victim since aging was turned on.
    pub lfu_age: AtomicU64,
    /// GDSF: the highest priority of any victim so far.
    pub gdsf_age: AtomicU64,
    /// The configured item limit, or 0 for none.
    pub max_items: AtomicU64,
}

impl Common {
    /// S3-FIFO: announces that a record with this hash will be inserted once there is room. If the hash is in the ghost
    /// queue, the evictions that make this room will not push it out.
    pub(crate) fn expect(&self, hash: u64) {
        if self.has_evicted.load(Relaxed) {
            self.ghosts.lock().expect(hash);
        }
    }

    /// LFU: turns dynamic aging on or off. The age restarts at 0 when it is turned on, so existing items keep their use
    /// count as their priority.
    pub(crate) fn set_lfu_aging(&self, aging: LfuAging) {
        if !self.lfu_ages.swap(aging == LfuAging::Dynamic, Relaxed) {
            self.lfu_age.store(0, Relaxed);
        }
    }

    /// LFU: returns the pool's age, which dynamic aging adds to the priority of an item that is accessed now. It is 0
    /// while aging is off.
    pub(super) fn lfu_age(&self) -> u64 {
        if self.lfu_ages.load(Relaxed) { self.lfu_age.load(Relaxed) } else { 0 }
    }

    /// S3-FIFO: whether new items bypass the small queue. They do if it holds a tenth of the item limit and nothing has
    /// been evicted yet.
    pub(super) fn small_is_full(&self) -> bool {
        let max = self.max_items.load(Relaxed);
        max != 0 && !self.has_evicted.load(Relaxed) && self.small_items.load(Relaxed) >= max / 10
    }

    /// W-TinyLFU: returns the sizes of the window, probation and protected segments, over all shards.
    pub(super) fn segment_items(&self) -> [u64; 3] {
        self.segments.each_ref().map(|items| items.load(Relaxed))
    }
}
