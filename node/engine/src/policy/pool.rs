//! A *pool* is a set of spaces that share one limit and one eviction order.
//!
//! The default pool's limit, from the config of the namespace `default`, bounds everything that the node holds. A
//! namespace with its own eviction settings or a reservation also has its own pool. `records/budget.rs` enforces the
//! limits.

use std::sync::{
    Arc, OnceLock,
    atomic::{
        AtomicBool, AtomicU64, AtomicUsize,
        Ordering::{Relaxed, Release},
    },
};

use ringhold_model::config::{CacheConfig, Strategy};

use super::{POOL_LISTS, QUEUES, UNCACHED, common::Common, list_of, order::Policy, queues_of, rank::Rank};
use crate::records::Budget;

/// A set of spaces with one limit and one eviction order.
#[derive(Debug)]
pub(crate) struct Pool {
    /// The index of this pool's lists in every shard.
    pub number: u16,
    /// The pool's own limit. `None` for the default pool, which only the node's total bounds.
    pub budget: Option<Budget>,
    /// Whether the pool counts towards the node's total. False if an external backend holds its values.
    pub is_in_total: bool,
    /// The number of overwrites of stored items that are in progress, and the bytes that they pin.
    pub overwriting: Budget,
    /// The policy state that spans shards.
    pub common: Common,
    /// The index of the eviction list that the configured strategy uses. Written when the config changes, and read when
    /// a victim is chosen.
    list: AtomicUsize,
    /// For each list, the number of shards in which it is not empty. Written under the shard locks.
    open: [AtomicUsize; POOL_LISTS],
    /// The number of times that a list of any of the node's pools has become empty or non-empty, or that a watch has
    /// ended.
    occupancy_changes: Arc<AtomicU64>,
    /// Odd while the pool is watched for changes. [`Pool::watch`] makes it odd, and the next change raises it.
    watch: AtomicU64,
    shards: usize,
    /// Allocated for the pool's first record, because it takes 30 KiB.
    board: OnceLock<Board>,
    /// Whether a namespace's own config sets this pool's limits. False for pools that namespaces share, and for a pool
    /// that exists only because of a reservation. Written when the config changes.
    has_own_limits: AtomicBool,
    /// The totals of the records in this pool's lists, for comparing them with a reservation. They are kept only if the
    /// pool belongs to one namespace and stores its values in memory. They are read without a lock, so they may be from
    /// slightly different moments.
    listed: Listed<AtomicU64>,
}

/// The figures that the shards publish about their parts of a pool.
#[derive(Debug)]
struct Board {
    /// The rank of each queue's first item in each shard, or `Rank::NONE` if there is none. One queue's ranks are
    /// adjacent in memory, because every eviction reads them all. Each is written under its shard's lock but read
    /// without it. A torn read only selects a victim that is not quite the first.
    firsts: [Box<[First]>; QUEUES],
    shards: Box<[Published]>,
}

/// Sums over the records in a pool's lists, which are the records that this node leads.
#[derive(Debug, Default)]
pub(crate) struct Listed<T> {
    pub items: T,
    pub bytes: T,
    /// The sum of the squares of the records' charges.
    pub squared_bytes: T,
}

/// The rank of a queue's first item, as one shard has published it.
#[derive(Debug)]
struct First {
    major: AtomicU64,
    minor: AtomicU64,
}

/// A record's pool and its memory charge in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolCharge<'a> {
    pub pool: &'a Pool,
    pub bytes: u64,
}

/// The sizes that one shard publishes for its part of a pool. Written under the shard's lock on every insertion and
/// removal, and aligned to avoid false sharing between shards.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Published {
    /// The number of items in each queue.
    items: [AtomicU64; QUEUES],
    /// Bytes charged to the items of each list.
    bytes: [AtomicU64; POOL_LISTS],
}

impl Pool {
    /// Releases reserved room in this pool's budget and in the node's `total`.
    #[inline]
    pub(crate) fn release(&self, total: &Budget, items: u64, bytes: u64) {
        if let Some(own) = &self.budget {
            own.release(items, bytes);
        }
        if self.is_in_total {
            total.release(items, bytes);
        }
    }

    /// Counts bytes that are already in use, without checking the limits.
    pub(crate) fn admit_bytes(&self, total: &Budget, bytes: u64) {
        self.budget.iter().chain(self.is_in_total.then_some(total)).for_each(|budget| budget.admit(0, bytes));
    }

    pub(crate) fn new(
        number: u16,
        shards: usize,
        budget: Option<Budget>,
        is_in_total: bool,
        occupancy_changes: Arc<AtomicU64>,
    ) -> Self {
        Self {
            number,
            budget,
            is_in_total,
            overwriting: Budget::default(),
            common: Common::default(),
            list: AtomicUsize::new(0),
            open: Default::default(),
            occupancy_changes,
            watch: AtomicU64::new(1),
            shards,
            board: OnceLock::new(),
            has_own_limits: AtomicBool::new(false),
            listed: Listed::default(),
        }
    }

    /// Applies the limits of a config to a pool that has a budget.
    pub(crate) fn limit_by(&self, config: &CacheConfig) {
        self.budget.as_ref().expect("only the default pool has none").limit(config.max_items, config.max_memory);
        self.has_own_limits.store(true, Relaxed);
    }

    /// Removes the limits that [`Self::limit_by`] has applied, if any.
    pub(crate) fn lift_limits(&self) {
        if self.has_own_limits.swap(false, Relaxed) {
            self.budget.as_ref().expect("only the default pool has none").limit(0, 0);
        }
    }

    /// Whether a config limits this pool by itself, rather than only as a part of the node.
    pub(crate) fn has_own_limits(&self) -> bool {
        self.has_own_limits.load(Relaxed)
    }

    /// Updates the pool's [`Listed`] totals after a record's charge has changed from `before` to `after`. `before` is
    /// `None` if the record is entering the list, and `after` is `None` if it is leaving.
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
        let watch = self.watch.load(Relaxed);
        if watch % 2 == 1 && self.watch.compare_exchange(watch, watch + 1, Relaxed, Relaxed).is_ok() {
            self.occupancy_changes.fetch_add(1, Release);
        }
    }

    /// Watches a namespace's own pool until a record enters or leaves its lists, or a write resizes or reorders it.
    /// Returns the number of the watch if it has lasted since the previous call.
    pub(crate) fn watch(&self) -> Option<u64> {
        Some(self.watch.fetch_or(1, Relaxed)).filter(|watch| watch % 2 == 1)
    }

    /// Whether the watch with this number still lasts.
    pub(crate) fn is_unchanged(&self, watch: u64) -> bool {
        self.watch.load(Relaxed) == watch
    }

    pub(crate) fn listed(&self) -> Listed<u64> {
        let Listed { items, bytes, squared_bytes } = &self.listed;
        Listed { items: items.load(Relaxed), bytes: bytes.load(Relaxed), squared_bytes: squared_bytes.load(Relaxed) }
    }

    /// Applies the config settings that affect the choice of victims. `policy` is the config's policy in force.
    pub(crate) fn configure(&self, config: &CacheConfig, policy: Strategy) {
        self.list.store(list_of(policy), Relaxed);
        self.common.max_items.store(config.max_items, Relaxed);
        self.common.set_lfu_aging(config.lfu_aging);
    }

    /// Returns the list of the configured strategy.
    pub(crate) fn list(&self) -> usize {
        self.list.load(Relaxed)
    }

    /// Whether LFU aging is on in this pool.
    pub(crate) fn ages(&self) -> bool {
        self.common.lfu_ages.load(Relaxed)
    }

    /// Records that a list has become non-empty in one shard.
    pub(crate) fn opened(&self, list: usize) {
        self.board.get_or_init(|| Board::new(self.shards));
        if self.open[list].fetch_add(1, Relaxed) == 0 {
            self.occupancy_changes.fetch_add(1, Release);
        }
    }

    /// Records that a list has become empty in one shard.
    pub(crate) fn closed(&self, list: usize) {
        if self.open[list].fetch_sub(1, Relaxed) == 1 {
            self.occupancy_changes.fetch_add(1, Release);
        }
    }

    /// Whether any list has items.
    pub(crate) fn is_occupied(&self) -> bool {
        (0..POOL_LISTS).any(|list| self.is_open(list))
    }

    /// Whether a list has items in any shard.
    pub(crate) fn is_open(&self, list: usize) -> bool {
        self.open[list].load(Relaxed) > 0
    }

    /// Whether a list has items in several shards.
    pub(crate) fn is_spread(&self, list: usize) -> bool {
        self.open[list].load(Relaxed) > 1
    }

    /// Publishes the length and first rank of each queue in a shard's part of a list, so that victims can be chosen
    /// without locking every shard. `bytes` maps that part's old byte count to its new one.
    pub(crate) fn publish(&self, shard: usize, list: usize, policy: &dyn Policy, bytes: impl Fn(u64) -> u64) {
        let Some(board) = self.board.get() else { return };
        let held = &board.shards[shard].bytes[list];
        held.store(bytes(held.load(Relaxed)), Relaxed);
        board.publish_ranks(shard, list, policy);
    }

    /// Like [`Pool::publish`], when the byte count has not changed.
    pub(crate) fn publish_ranks(&self, shard: usize, list: usize, policy: &dyn Policy) {
        if let Some(board) = self.board.get() {
            board.publish_ranks(shard, list, policy);
        }
    }

    /// Returns the number of items in a queue, over all shards.
    pub(crate) fn items(&self, queue: usize) -> u64 {
        self.published().iter().map(|shard| shard.items[queue].load(Relaxed)).sum()
    }

    /// Returns the number of items in a list, over all shards.
    pub(crate) fn items_of(&self, list: usize) -> u64 {
        queues_of(list).map(|queue| self.items(queue)).sum()
    }

    /// Returns the bytes charged to a list, over all shards.
    pub(crate) fn bytes_of(&self, list: usize) -> u64 {
        self.published().iter().map(|shard| shard.bytes[list].load(Relaxed)).sum()
    }

    /// Returns the lowest rank in a shard's part of a list, or `Rank::NONE` if that part is empty.
    pub(crate) fn first_rank(&self, shard: usize, list: usize) -> Rank {
        let Some(board) = self.board.get() else { return Rank::NONE };
        queues_of(list).map(|queue| board.firsts[queue][shard].rank()).min().unwrap_or(Rank::NONE)
    }

    /// Returns the shard with the lowest rank in a queue, and that rank.
    pub(crate) fn lowest(&self, queue: usize) -> Option<(usize, Rank)> {
        self.lowest_except(queue, None)
    }

    /// Like [`Pool::lowest`], but skips the shard `except`.
    pub(crate) fn lowest_except(&self, queue: usize, except: Option<usize>) -> Option<(usize, Rank)> {
        let mut lowest = (0, Rank::NONE);
        for (shard, first) in
            self.board.get()?.firsts[queue].iter().enumerate().filter(|(shard, _)| Some(*shard) != except)
        {
            let rank = first.rank();
            if rank < lowest.1 {
                lowest = (shard, rank);
            }
        }
        (lowest.1 != Rank::NONE).then_some(lowest)
    }

    fn published(&self) -> &[Published] {
        self.board.get().map_or(&[], |board| &board.shards)
    }
}

impl Board {
    fn new(shards: usize) -> Self {
        let none = |_| First { major: AtomicU64::new(Rank::NONE.major), minor: AtomicU64::new(Rank::NONE.minor) };
        Self {
            firsts: std::array::from_fn(|_| (0..shards).map(none).collect()),
            shards: (0..shards).map(|_| Published::default()).collect(),
        }
    }

    fn publish_ranks(&self, shard: usize, list: usize, policy: &dyn Policy) {
        for (at, queue) in queues_of(list).enumerate() {
            let (Rank { major, minor }, first) = (policy.rank(at), &self.firsts[queue][shard]);
            set(&first.major, major);
            set(&first.minor, minor);
            set(&self.shards[shard].items[queue], policy.len(at));
        }
    }
}

impl First {
    fn rank(&self) -> Rank {
        Rank { major: self.major.load(Relaxed), minor: self.minor.load(Relaxed) }
    }
}

/// Skips the store if the value is unchanged, to avoid invalidating a cache line that other cores read.
fn set(published: &AtomicU64, value: u64) {
    if published.load(Relaxed) != value {
        published.store(value, Relaxed);
    }
}
