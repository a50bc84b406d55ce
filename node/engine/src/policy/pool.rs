//! Limits. A *pool* is a set of spaces that share one limit and one order of eviction.
//!
//! The default pool's limit (the config of the namespace `default`) bounds everything the node holds; a namespace with a
//! config of its own, or with a reservation, has a pool of its own besides. How a limit is kept is in `budget`.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

use ringhold_model::config::{CacheConfig, LfuAging};

use super::{POOL_LISTS, QUEUES, UNCACHED, common::Common, list_of, order::Policy, queues_of, rank::Rank};
use crate::records::Budget;

/// Spaces with one limit and one order of eviction.
#[derive(Debug)]
pub(crate) struct Pool {
    /// Number of its lists in every shard.
    pub number: u16,
    /// Its own limit; `None`: the default pool, which the node's total bounds.
    pub budget: Option<Budget>,
    /// Whether the node's total counts it: not where a backend outside keeps the bytes.
    pub is_in_total: bool,
    /// What the shards' parts of a list share.
    pub common: Common,
    /// Number of the list of the config's strategy. Written when the config changes, read by whoever looks for a victim.
    list: AtomicUsize,
    /// Per list the shards whose part of it is not empty. Written under their locks.
    open: [AtomicUsize; POOL_LISTS],
    /// By queue and shard the rank of the first item; `Rank::NONE`: there is none. Side by side, because who looks for the next victim
    /// reads those of all shards, and they seldom change without one. Written under the shard's lock; a reader may see parts of two
    /// states, and then picks a victim that was not the very first.
    firsts: [Box<[First]>; QUEUES],
    shards: Box<[Published]>,
    /// False for shared pools, and for a pool that exists only because of a reservation. Written when the config changes.
    has_own_limits: AtomicBool,
    /// Kept only for the pools of single namespaces in memory. Written under the shards' locks; a reader may see parts of two states.
    listed: Listed<AtomicU64>,
}

/// Sums over the records in a pool's lists, which are the records that this node leads.
#[derive(Debug, Default)]
pub(crate) struct Listed<T> {
    pub items: T,
    pub bytes: T,
    /// The sum of the squares of the records' charges.
    pub squared_bytes: T,
}

/// A published rank.
#[derive(Debug)]
struct First {
    major: AtomicU64,
    minor: AtomicU64,
}

/// A pool, and what a record in it is charged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolCharge<'a> {
    pub pool: &'a Pool,
    pub bytes: u64,
}

/// What a shard tells of its part of a pool. Written under the shard's lock with every item that comes or goes; on its own cache
/// lines, so that shards do not disturb each other.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Published {
    /// Items of each queue.
    items: [AtomicU64; QUEUES],
    /// Bytes charged to the items of each list.
    bytes: [AtomicU64; POOL_LISTS],
}

impl Pool {
    /// Gives room back to this pool, and to the node's `total`.
    #[inline]
    pub(crate) fn release(&self, total: &Budget, items: u64, bytes: u64) {
        if let Some(own) = &self.budget {
            own.release(items, bytes);
        }
        if self.is_in_total {
            total.release(items, bytes);
        }
    }

    pub(crate) fn new(number: u16, shards: usize, budget: Option<Budget>, is_in_total: bool) -> Self {
        let none = |_| First { major: AtomicU64::new(Rank::NONE.major), minor: AtomicU64::new(Rank::NONE.minor) };
        Self {
            number,
            budget,
            is_in_total,
            common: Common::default(),
            list: AtomicUsize::new(0),
            open: Default::default(),
            firsts: std::array::from_fn(|_| (0..shards).map(none).collect()),
            shards: (0..shards).map(|_| Published::default()).collect(),
            has_own_limits: AtomicBool::new(false),
            listed: Listed::default(),
        }
    }

    /// Applies the limits of a config to a pool that has a budget.
    pub(crate) fn limit_by(&self, config: &CacheConfig) {
        self.budget.as_ref().expect("only the default pool has none").limit(config.max_items, config.max_memory);
        self.has_own_limits.store(true, Relaxed);
    }

    /// Whether a config limits this pool by itself, rather than only as a part of the node.
    pub(crate) fn has_own_limits(&self) -> bool {
        self.has_own_limits.load(Relaxed)
    }

    /// Counts a change of a record's charge in a list. `None`: the record was not in the list before, or is not afterwards.
    #[inline]
    pub(crate) fn count_listed(&self, list: usize, before: Option<u64>, after: Option<u64>) {
        if self.budget.is_none() || !self.is_in_total {
            return;
        }
        let add = |sum: &AtomicU64, term: fn(u64) -> u64| {
            sum.fetch_add(after.map_or(0, term).wrapping_sub(before.map_or(0, term)), Relaxed);
        };
        if list != UNCACHED {
            add(&self.listed.items, |_| 1);
        }
        add(&self.listed.bytes, |bytes| bytes);
        add(&self.listed.squared_bytes, |bytes| bytes.wrapping_mul(bytes));
    }

    pub(crate) fn listed(&self) -> Listed<u64> {
        let Listed { items, bytes, squared_bytes } = &self.listed;
        Listed { items: items.load(Relaxed), bytes: bytes.load(Relaxed), squared_bytes: squared_bytes.load(Relaxed) }
    }

    /// Takes from the config what concerns the choice of victims.
    pub(crate) fn configure(&self, config: &CacheConfig) {
        self.list.store(list_of(config.strategy), Relaxed);
        self.common.max_items.store(config.max_items, Relaxed);
        let ages = config.lfu_aging == LfuAging::Dynamic;
        // What is there when aging begins has its uses as its priority.
        if !self.common.lfu_ages.swap(ages, Relaxed) {
            self.common.lfu_age.store(0, Relaxed);
        }
    }

    /// Number of the list of the config's strategy.
    pub(crate) fn list(&self) -> usize {
        self.list.load(Relaxed)
    }

    /// True when the priorities of its LFU list age.
    pub(crate) fn ages(&self) -> bool {
        self.common.lfu_ages.load(Relaxed)
    }

    /// A shard's part of a list has its first item.
    pub(crate) fn opened(&self, list: usize) {
        self.open[list].fetch_add(1, Relaxed);
    }

    /// A shard's part of a list has lost its last item.
    pub(crate) fn closed(&self, list: usize) {
        self.open[list].fetch_sub(1, Relaxed);
    }

    /// True when a list has items.
    pub(crate) fn is_open(&self, list: usize) -> bool {
        self.open[list].load(Relaxed) > 0
    }

    /// Says what a shard's part of a list is now, and how its bytes changed.
    pub(crate) fn publish(&self, shard: usize, list: usize, policy: &dyn Policy, bytes: impl Fn(u64) -> u64) {
        let held = &self.shards[shard].bytes[list];
        held.store(bytes(held.load(Relaxed)), Relaxed);
        self.publish_ranks(shard, list, policy);
    }

    /// The same where the bytes are what they were.
    pub(crate) fn publish_ranks(&self, shard: usize, list: usize, policy: &dyn Policy) {
        for (at, queue) in queues_of(list).enumerate() {
            let (Rank { major, minor }, first) = (policy.rank(at), &self.firsts[queue][shard]);
            set(&first.major, major);
            set(&first.minor, minor);
            set(&self.shards[shard].items[queue], policy.len(at));
        }
    }

    /// Items in a queue.
    pub(crate) fn items(&self, queue: usize) -> u64 {
        self.shards.iter().map(|shard| shard.items[queue].load(Relaxed)).sum()
    }

    /// Items in a list.
    pub(crate) fn items_of(&self, list: usize) -> u64 {
        queues_of(list).map(|queue| self.items(queue)).sum()
    }

    /// Bytes charged to a list.
    pub(crate) fn bytes_of(&self, list: usize) -> u64 {
        self.shards.iter().map(|shard| shard.bytes[list].load(Relaxed)).sum()
    }

    /// The lowest rank in a shard's part of a list; `NONE`: that is empty.
    pub(crate) fn first_rank(&self, shard: usize, list: usize) -> Rank {
        queues_of(list).map(|queue| self.firsts[queue][shard].rank()).min().unwrap_or(Rank::NONE)
    }

    /// The shard with the lowest rank in a queue, and that rank.
    pub(crate) fn lowest(&self, queue: usize) -> Option<(usize, Rank)> {
        self.lowest_but(queue, None)
    }

    /// The same, without one shard.
    pub(crate) fn lowest_but(&self, queue: usize, but: Option<usize>) -> Option<(usize, Rank)> {
        let mut lowest = (0, Rank::NONE);
        for (shard, first) in self.firsts[queue].iter().enumerate().filter(|(shard, _)| Some(*shard) != but) {
            let rank = first.rank();
            if rank < lowest.1 {
                lowest = (shard, rank);
            }
        }
        (lowest.1 != Rank::NONE).then_some(lowest)
    }
}

impl First {
    fn rank(&self) -> Rank {
        Rank { major: self.major.load(Relaxed), minor: self.minor.load(Relaxed) }
    }
}

/// Stores only what is new, so that a line that others read is not taken from them for nothing.
fn set(published: &AtomicU64, value: u64) {
    if published.load(Relaxed) != value {
        published.store(value, Relaxed);
    }
}
