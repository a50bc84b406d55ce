//! The [`Engine`] type, which owns the shards and the node-wide state, and its options.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Acquire},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use ringhold_model::{Incarnation, RangeId, config::Backend, key::range_start};

use super::{
    dictionaries::Dictionaries,
    fences::Fences,
    invalidations::Invalidations,
    jobs::{Jobs, relisting::RelistingProgress},
    lease::{Always, Lease},
    memory_cap::MemoryCap,
    range::state::Ranges,
    recent_commits::RecentCommits,
    shard::{Shard, Shared},
    stored_replies::StoredReplies,
    tick_history::FIRST_TICK,
    view::{Registry, View},
};
use crate::{
    records::{Actors, Budget, Dirty, Dropped, Loads, Local, NextDue, RecordLocation, charge},
    seal::Sealer,
    simulation::{AutoPolicy, Sampler},
};

/// The most shards. More shards reduce lock contention, but make the search for an eviction victim longer.
pub(crate) const SHARDS_MAX: usize = 64;

/// The default size of a fill's chunks, in bytes. Reading or applying one holds the shard's lock for well under a
/// millisecond.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// The options for creating an [`Engine`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The base-2 logarithm of the cluster's number of ranges, from 1 to 16. It is fixed when the cluster is formed.
    pub range_bits: u8,
    /// The number of shards. It is rounded down to a power of two and capped at the number of ranges.
    pub shards: usize,
    /// The function that computes how many bytes a record counts towards the limits.
    pub charge: charge::Charge,
    /// The node's lease, which decides whether it may serve.
    pub lease: Arc<dyn Lease>,
    /// The approximate size of a fill's chunks, in bytes.
    pub chunk_bytes: usize,
    /// Compresses and encrypts values.
    pub sealer: Arc<Sealer>,
    /// The backends that store their rows on this node's own disk.
    pub local: Vec<Backend>,
    /// The backends whose write-through and write-behind records have their rows on this node's own disk. This may
    /// include `memory`.
    pub local_tiers: Vec<Backend>,
    /// The node's incarnation, which is part of the stamps of its local rows.
    pub run: Incarnation,
    /// Returns the current thread's CPU time, which is used to limit scripts. The default is constant, so only the
    /// instruction limit applies.
    pub cpu_clock: fn() -> Duration,
}

impl Options {
    /// Returns the default options for a cluster with `2^range_bits` ranges.
    pub fn new(range_bits: u8) -> Self {
        Self {
            range_bits,
            shards: SHARDS_MAX,
            charge: charge::full,
            lease: Arc::new(Always),
            chunk_bytes: CHUNK_BYTES,
            sealer: Arc::default(),
            local: Vec::new(),
            local_tiers: Vec::new(),
            run: Incarnation(0),
            cpu_clock: Duration::default,
        }
    }
}

/// A node's in-memory cache, shared by all its threads.
#[derive(Debug)]
pub struct Engine {
    pub(crate) shared: Shared,
    pub(crate) shards: Box<[Mutex<Shard>]>,
    pub(crate) view: ArcSwap<View>,
    /// The applied index of `view`. It is stored after `view`, so a thread that reads an index sees at least that view.
    pub(crate) applied: AtomicU64,
    pub(crate) registry: Mutex<Registry>,
    /// The applied index of the newest cluster state that any range may reflect. It is ahead of `applied` while a state
    /// is being applied.
    pub(crate) applying_index: AtomicU64,
    /// Whether a member's promise for a takeover was put off, because it arrived while a cluster state was being
    /// applied. The promise must then be requested again. Relaxed ordering is enough, because the next timer tick
    /// (`Engine::nudge`) repeats the request even if this flag is missed.
    pub(crate) has_early_promise: AtomicBool,
    pub(crate) jobs: Jobs,
}

impl Engine {
    /// Creates an engine without roles or namespaces. [`Engine::apply_view`] provides both.
    pub fn new(options: Options) -> Self {
        let range_bits = u32::from(options.range_bits.clamp(1, 16));
        let shard_bits = options.shards.clamp(1, SHARDS_MAX).ilog2().min(range_bits);
        let shared = Shared {
            range_bits,
            shard_bits,
            charge: options.charge,
            lease: options.lease,
            sealer: options.sealer,
            dictionaries: Dictionaries::default(),
            chunk_bytes: options.chunk_bytes,
            scripts: ringhold_script::Pool::default(),
            cpu_clock: options.cpu_clock,
            script_time_us: AtomicU64::new(0),
            total: Budget::default(),
            memory_cap: None,
            ticks: AtomicU64::new(FIRST_TICK),
            relisting: RelistingProgress::default(),
            next_due: NextDue::default(),
            next_field_due: NextDue::default(),
            ranges: Ranges::default(),
            dropped: Dropped::default(),
            local: Local::new(&options.local, &options.local_tiers, options.run),
            dirty: Dirty::default(),
            has_tiers: AtomicBool::new(false),
            has_rows: AtomicBool::new(false),
            due_hashes: Default::default(),
            has_placeholders: AtomicBool::new(false),
            loads: Loads::default(),
            stored_replies: StoredReplies::default(),
            fences: Fences::default(),
            recent_commits: RecentCommits::default(),
            invalidations: Invalidations::default(),
            actors: Actors::default(),
            sampler: Sampler::default(),
            auto_policy: AutoPolicy::default(),
            overwriting: Budget::default(),
            overdrawn_items: AtomicU64::new(0),
            overdrawn_bytes: AtomicU64::new(0),
        };
        let shards = (0..1usize << shard_bits).map(|number| Mutex::new(Shard::new(number, &shared))).collect();
        let registry = Registry::new(1 << shard_bits);
        let view = ArcSwap::from_pointee(registry.empty_view());
        Self {
            shared,
            shards,
            view,
            applied: AtomicU64::new(0),
            registry: Mutex::new(registry),
            applying_index: AtomicU64::new(0),
            has_early_promise: AtomicBool::new(false),
            jobs: Jobs::default(),
        }
    }

    /// Makes a new engine use a lower limit while `max_memory` is above `cap`.
    #[must_use]
    pub const fn with_memory_cap(mut self, cap: Option<MemoryCap>) -> Self {
        self.shared.memory_cap = cap;
        self
    }

    /// Returns the applied index of the last cluster state that the engine has fully applied.
    #[inline]
    pub fn applied_index(&self) -> u64 {
        self.applied.load(Acquire)
    }

    /// Locks a key's shard and returns it with the key's slot, or `None` if the key has no record.
    pub(crate) fn find(&self, location: RecordLocation, key: &[u8]) -> Option<(MutexGuard<'_, Shard>, u32)> {
        let number = self.view.load().space(location.namespace, location.backend)?.number;
        let shard = self.shard_of(location.hash).lock();
        let at = shard.find(number, location.hash, key)?;
        Some((shard, at))
    }

    /// Returns the lowest hash of a range.
    pub(crate) fn start_of(&self, range: RangeId) -> u64 {
        range_start(range, self.shared.range_bits as u8)
    }

    pub(crate) fn shard_of(&self, hash: u64) -> &Mutex<Shard> {
        &self.shards[self.shard_number(hash)]
    }

    pub(crate) fn shard_number(&self, hash: u64) -> usize {
        hash.checked_shr(64 - self.shared.shard_bits).unwrap_or(0) as usize
    }
}
