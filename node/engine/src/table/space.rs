//! A *space* is one namespace on one backend. [`SpaceInfo`] is its node-wide configuration, and [`Space`] is its data
//! in one shard.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use ringhold_model::{
    Generation, NamespaceId,
    config::{Backend, CacheConfig, Strategy},
    wire::{EvictionCauses, MissCounts, Ttl},
};

use super::{
    dictionaries::Dictionaries,
    key_stats::{KeyStats, timeline::Totals},
    now::Now,
    prefix_index::PrefixIndex,
    quota::Allowance,
    sealing::Sealing,
};
use crate::{
    policy::{Pool, list_for},
    records::{Block, Index, ORDINAL_MAX, SeenRows, Slot, Tags},
};

/// The number of recent clears for which a shard keeps the count of removed records.
const CLEARS_KEPT: usize = 16;
/// The length of the windows in which rates are measured.
const WINDOW_MS: u64 = 10_000;

/// A space's configuration in one view. Every new view creates a new instance.
#[derive(Debug)]
pub(crate) struct SpaceInfo {
    /// The space's index in every shard's `spaces`.
    pub number: u16,
    pub namespace: NamespaceId,
    pub backend: Backend,
    pub generation: Generation,
    pub config: CacheConfig,
    pub sealing: Sealing,
    pub pool: Arc<Pool>,
    /// The space's previous pool, or `None` if its pool has never changed.
    pub former: Option<Arc<Former>>,
    /// This node's share of the namespace's quota, if it has one.
    pub allowance: Option<Arc<Allowance>>,
    /// Whether replica reads are suspended, because a clear of the space is in progress.
    pub is_primary_only: bool,
    /// Whether the space's traffic is simulated, which it is if the space competes for the node's memory.
    pub is_sampled: bool,
    /// Whether the namespace is read from the nearest replica.
    pub reads_nearest: bool,
    /// Whether the namespace has had `write_behind_ack=memory` in this or any earlier view.
    pub defers_rows: bool,
    /// Whether the cluster has [`STORED_STRUCTURES`](ringhold_model::FeatureLevel::STORED_STRUCTURES).
    pub stores_structures: bool,
    /// Whether the cluster has [`TTL_EDITS`](ringhold_model::FeatureLevel::TTL_EDITS).
    pub edits_ttls: bool,
    /// Whether this is the backend that Redis commands use.
    pub is_default: bool,
    /// The kinds of rows that the space has had on this node. All views of the space share it.
    pub seen_rows: Arc<SeenRows>,
    /// Whether the namespace has been removed. It is set before the shards are cleared and read under their locks, so a
    /// write that uses an old view cannot slip in afterwards. All views of the space share it.
    pub is_removed: Arc<AtomicBool>,
}

impl SpaceInfo {
    /// Returns the namespace and backend that identify the space.
    pub(crate) fn key(&self) -> (NamespaceId, Backend) {
        (self.namespace, self.backend)
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Relaxed)
    }

    /// Returns the memory that the dictionaries of the space's generation take, in bytes.
    pub(crate) fn dictionary_bytes(&self, dictionaries: &Dictionaries) -> u64 {
        if self.backend != Backend::Memory {
            return 0;
        }
        let own = dictionaries
            .of(self.namespace)
            .into_iter()
            .filter(|dictionary| dictionary.label.generation == self.generation);
        let compressor = self.sealing.dictionary.as_ref().and_then(|current| current.compressor.load_full());
        own.map(|dictionary| dictionary.memory()).sum::<u64>() + compressor.map_or(0, |compressor| compressor.memory())
    }

    /// Resolves a requested TTL to milliseconds from `now`. Returns `None` if the record does not expire.
    pub(crate) fn ttl_ms(&self, ttl: Ttl, now: Now) -> Option<u64> {
        match ttl {
            Ttl::ThenStale { ttl_ms: Some(ttl), .. } => Some(ttl),
            Ttl::Default | Ttl::ThenStale { ttl_ms: None, .. } => {
                (self.config.default_ttl != 0).then(|| self.config.default_ttl.saturating_mul(1_000))
            }
            Ttl::Never => None,
            Ttl::Keep { .. } => self.ttl_ms(ttl.for_new_item(), now),
            Ttl::Millis(ttl) => Some(ttl),
            Ttl::Until(end_ms) => Some(end_ms.saturating_sub(now.wall_ms)),
            Ttl::Copied { until_ms, ttl_ms } => {
                /// `until_ms` is an absolute expiry time from another machine's wall clock. It is used only if it is
                /// within this many milliseconds of this node's time plus `ttl_ms`. The tolerance exceeds the time
                /// needed to copy a record between nodes.
                const DIFFERENCE_MAX_MS: u64 = 3_000;
                let do_clocks_agree = now.wall_ms.saturating_add(ttl_ms).abs_diff(until_ms) <= DIFFERENCE_MAX_MS;
                Some(if do_clocks_agree { until_ms.saturating_sub(now.wall_ms) } else { ttl_ms })
            }
        }
    }

    /// Returns a record's effective strategy: its own, or else the space's.
    pub(crate) fn strategy(&self, own: Option<Strategy>) -> Strategy {
        own.unwrap_or(self.config.strategy)
    }

    /// Returns the strategy that a stored record really has. One that was written before its space changed to write-through or
    /// write-behind has no row, and is evicted by LRU.
    #[inline]
    pub(crate) fn strategy_of(&self, block: &Block) -> Strategy {
        let strategy = self.strategy(block.strategy());
        if strategy.is_in_tiers() && !block.is_in_tiers() { Strategy::Lru } else { strategy }
    }
}

/// The pool that a space used before it got its own. All later views of the space share this value.
#[derive(Debug)]
pub(crate) struct Former {
    pub pool: Arc<Pool>,
    /// Whether all records have moved to the new pool. Eviction uses it as a hint to skip the old one.
    pub is_left: AtomicBool,
}

impl Former {
    pub(crate) fn new(pool: &Arc<Pool>) -> Self {
        Self { pool: pool.clone(), is_left: AtomicBool::new(false) }
    }
}

/// The part of a space that lies in one shard.
#[derive(Debug)]
pub(crate) struct Space {
    pub namespace: NamespaceId,
    pub backend: Backend,
    pub index: Index,
    pub tags: Tags,
    /// Exists only while the space is large and is searched by prefix.
    pub prefixes: Option<Box<PrefixIndex>>,
    /// The pool for new records.
    pub pool: Arc<Pool>,
    /// The previous pool, if the space had records when its pool changed. It holds the records that have not
    /// [moved](Slot::has_changed_pool) yet.
    pub former_pool: Option<Arc<Pool>>,
    /// This node's share of the namespace's quota, if it has one.
    pub allowance: Option<Arc<Allowance>>,
    /// The space's strategy in force, as far as this shard has applied it. It is never `auto`.
    pub strategy: Strategy,
    /// The short number of the current generation, which is stored in each slot. Records with another ordinal have been
    /// cleared.
    pub ordinal: u16,
    pub generation: Generation,
    pub tally: Tally,
    pub key_stats: KeyStats,
    /// The number of cleared records that have not been freed yet.
    pub cleared_records: u64,
    /// The monotonic time until which the space may contain expired records, because of their stale windows or deferred
    /// removals.
    pub keeps_expired_until_ms: u64,
    /// The hash at which the freeing of cleared records continues.
    pub purge_from: u64,
    clears: VecDeque<Clear>,
    pub misses: MissCounts,
}

/// A recent clear, and the number of records that it has removed.
#[derive(Debug)]
struct Clear {
    /// The ordinal of the generation that the clear ended.
    ended: u16,
    generation: Generation,
    at_ms: u64,
    /// A bitmap of the shard's ranges that this node led at the time of the clear. This node counts the cleared records
    /// of those ranges, even if another node leads the ranges by the time the records are freed.
    led: Vec<u64>,
    removed: u64,
}

/// The counters of one space in one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// The number of records of the current generation, including expired ones that have not been freed yet.
    pub items: u64,
    /// The bytes that those records are charged.
    pub bytes: u64,
    pub hits: u64,
    pub misses: u64,
    pub sets: u64,
    pub deletes: u64,
    pub evictions: u64,
    pub expired: u64,
    pub invalidated: u64,
    /// The numbers of evictions, by cause.
    pub causes: EvictionCauses,
    ops: Window,
    evicted: Window,
}

/// Counts events in total and in windows of ten seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Window {
    total: u64,
    /// The end of the current window.
    ends_ms: u64,
    /// The value of `total` at the start of the current window.
    before: u64,
    /// The number of events in the previous window.
    last: u64,
}

impl Space {
    pub(crate) fn new(info: &SpaceInfo, strategy: Strategy, shard_bits: u32) -> Self {
        Self {
            namespace: info.namespace,
            backend: info.backend,
            index: Index::new(shard_bits),
            tags: Tags::default(),
            prefixes: None,
            pool: info.pool.clone(),
            former_pool: None,
            allowance: info.allowance.clone(),
            strategy,
            ordinal: 0,
            generation: info.generation,
            tally: Tally::default(),
            key_stats: KeyStats::default(),
            cleared_records: 0,
            keeps_expired_until_ms: 0,
            purge_from: 0,
            clears: VecDeque::new(),
            misses: MissCounts::default(),
        }
    }

    /// Returns the eviction list for the record in a slot.
    pub(crate) fn list_of(&self, slot: &Slot) -> usize {
        self.list_for(slot.block(), slot.deadline_ms() != 0)
    }

    /// Returns the eviction list for a record that is not in a slot yet.
    pub(crate) fn list_for(&self, block: &Block, expires: bool) -> usize {
        list_for(block, expires, block.strategy().filter(|own| *own != Strategy::Auto).unwrap_or(self.strategy))
    }

    /// Returns the pool that holds the record in a slot.
    pub(crate) fn pool_of(&self, slot: &Slot) -> &Arc<Pool> {
        self.pool_by(slot.has_changed_pool())
    }

    /// Returns the pool for a record with this value of [`Slot::has_changed_pool`].
    pub(crate) fn pool_by(&self, has_changed: bool) -> &Arc<Pool> {
        self.former_pool.as_ref().filter(|_| !has_changed).unwrap_or(&self.pool)
    }

    /// Returns whether a record still has to move to the space's new pool.
    pub(crate) fn is_in_former_pool(&self, slot: &Slot) -> bool {
        self.former_pool.is_some() && !slot.has_changed_pool()
    }

    /// Starts a new generation, which hides all existing records. The caller must free all cleared records before the
    /// ordinal wraps around.
    pub(crate) fn clear(&mut self, generation: Generation, led: Vec<u64>, now_ms: u64) {
        self.clears.push_back(Clear { ended: self.ordinal, generation, at_ms: now_ms, led, removed: 0 });
        if self.clears.len() > CLEARS_KEPT {
            self.clears.pop_front();
        }
        self.ordinal = (self.ordinal + 1) & ORDINAL_MAX;
        self.generation = generation;
        self.cleared_records += self.tally.items;
        self.tally.items = 0;
        self.tally.bytes = 0;
        self.purge_from = 0;
        self.key_stats.forget_keys();
    }

    /// Counts a read at the range's primary.
    #[inline(always)]
    pub(crate) fn count_read(&mut self, hash: u64, key: &[u8], is_hit: bool, now_ms: u64) {
        self.tally.read(is_hit, now_ms);
        self.key_stats.read(hash, key, is_hit);
    }

    /// Counts a read at a replica other than the primary.
    pub(crate) fn count_replica_read(&mut self, key: &[u8], is_hit: bool, now_ms: u64) {
        self.tally.read(is_hit, now_ms);
        self.key_stats.read_at_replica(key, is_hit);
    }

    /// Counts a write that stored a record.
    #[inline(always)]
    pub(crate) fn count_set(&mut self, hash: u64, key: &[u8], now_ms: u64) {
        self.tally.set(now_ms);
        self.key_stats.write(hash, key);
    }

    /// Counts a delete, whether or not it found a record.
    pub(crate) fn count_delete(&mut self, hash: u64, key: &[u8], found: bool, now_ms: u64) {
        self.tally.delete(found, now_ms);
        self.key_stats.write(hash, key);
    }

    /// Accounts for a cleared record that has been freed. `part` is the index of its range in the shard.
    ///
    /// Only the node that led the range at the time of the clear counts the record as removed or expired. Records of
    /// clears that are no longer tracked are not counted.
    pub(crate) fn purged(&mut self, ordinal: u16, deadline_ms: u64, part: usize) {
        self.cleared_records -= 1;
        let clear = self.clears.iter_mut().rev().find(|clear| clear.ended == ordinal);
        match clear.filter(|clear| clear.led[part / 64] >> (part % 64) & 1 == 1) {
            Some(clear) if deadline_ms != 0 && deadline_ms <= clear.at_ms => self.tally.expired += 1,
            Some(clear) => {
                clear.removed += 1;
                self.tally.invalidated += 1;
            }
            None => {}
        }
    }

    /// Returns the generation that followed the one with this ordinal, and the time of that clear, if it is still tracked.
    pub(crate) fn clear_that_ended(&self, ordinal: u16) -> Option<(Generation, u64)> {
        self.clears.iter().rev().find(|clear| clear.ended == ordinal).map(|clear| (clear.generation, clear.at_ms))
    }

    /// Returns the number of records freed so far by the clear that started `generation`. If the node applied several
    /// clears at once, they share one count.
    pub(crate) fn removed_by(&self, generation: Generation) -> u64 {
        self.clears.iter().find(|clear| clear.generation >= generation).map_or(0, |clear| clear.removed)
    }
}

impl Tally {
    fn read(&mut self, is_hit: bool, now_ms: u64) {
        self.hits += u64::from(is_hit);
        self.misses += u64::from(!is_hit);
        self.ops.count(now_ms);
    }

    fn set(&mut self, now_ms: u64) {
        self.sets += 1;
        self.ops.count(now_ms);
    }

    fn delete(&mut self, found: bool, now_ms: u64) {
        self.deletes += u64::from(found);
        self.ops.count(now_ms);
    }

    pub(crate) fn evict(&mut self, now_ms: u64) {
        self.evictions += 1;
        self.evicted.count(now_ms);
    }

    /// Returns the number of operations in the last complete ten-second window.
    pub(crate) fn ops_10s(&self, now_ms: u64) -> u64 {
        self.ops.last_full(now_ms)
    }

    /// Returns the counters from which the usage history is derived.
    pub(crate) fn totals(&self) -> Totals {
        let Self { hits, misses, sets, deletes, evictions, expired, .. } = *self;
        Totals { operations: self.ops.total, hits, misses, sets, deletes, evictions, expired }
    }

    /// Returns the number of evictions in the last complete ten-second window.
    pub(crate) fn evictions_10s(&self, now_ms: u64) -> u64 {
        self.evicted.last_full(now_ms)
    }
}

impl Window {
    #[inline]
    fn count(&mut self, now_ms: u64) {
        if now_ms >= self.ends_ms {
            self.start_window(now_ms);
        }
        self.total += 1;
    }

    fn start_window(&mut self, now_ms: u64) {
        let start_ms = now_ms - now_ms % WINDOW_MS;
        self.last = if start_ms == self.ends_ms { self.total - self.before } else { 0 };
        self.before = self.total;
        self.ends_ms = start_ms + WINDOW_MS;
    }

    fn last_full(&self, now_ms: u64) -> u64 {
        match now_ms.checked_sub(self.ends_ms) {
            None => self.last,
            Some(since) if since < WINDOW_MS => self.total - self.before,
            Some(_) => 0,
        }
    }
}
