//! The engine as a whole: its shards, and what belongs to none of them.

use std::{
    collections::VecDeque,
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
    fences::Fences,
    key_stats::times::Times,
    lease::{Always, Lease},
    range::state::Ranges,
    shard::{Shard, Shared},
    space::SpaceInfo,
    stored_replies::StoredReplies,
    view::{Registry, View},
};
use crate::{
    records::{Budget, Dirty, Dropped, Loads, Local, NextDue, RecordLocation, charge},
    seal::Sealer,
};

/// Most shards: enough that threads rarely meet, few enough that the search for a victim is short.
pub const SHARDS_MAX: usize = 64;

/// About how many bytes of records are sent at once to a copy that is being filled: the lock is held for well under a
/// millisecond to read or store them.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// How an engine is made.
#[derive(Clone, Debug)]
pub struct Options {
    /// Log2 of the number of ranges of the cluster (1 to 16), as it was formed.
    pub range_bits: u8,
    /// Shards, rounded down to a power of two and to the number of ranges.
    pub shards: usize,
    /// What an item is charged.
    pub charge: charge::Charge,
    /// Whether the node may serve.
    pub lease: Arc<dyn Lease>,
    /// About how many bytes of records are sent at once to a copy that is being filled.
    pub chunk_bytes: usize,
    /// Compresses and encrypts values.
    pub sealer: Arc<Sealer>,
    /// Backends whose rows lie on this node's own disk.
    pub local: Vec<Backend>,
    /// The same for records in two tiers, so perhaps memory.
    pub local_tiers: Vec<Backend>,
    /// This run of the node, which the rows of it are named by.
    pub run: Incarnation,
    /// Measures the CPU time of the current thread, which limits scripts. By default it stands still, and only their instructions are counted.
    pub cpu_clock: fn() -> Duration,
}

impl Options {
    /// The defaults for a cluster with `2^range_bits` ranges.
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

/// See the module. Shared by all threads of a node.
#[derive(Debug)]
pub struct Engine {
    pub(crate) shared: Shared,
    pub(crate) shards: Box<[Mutex<Shard>]>,
    pub(crate) view: ArcSwap<View>,
    /// `applied` of the view. Written after it: who sees this sees at least that view.
    pub(crate) applied: AtomicU64,
    pub(crate) registry: Mutex<Registry>,
    /// `applied` of the state that ranges may act by already; ahead of the view while that is being applied.
    pub(crate) acting: AtomicU64,
    /// Spaces with a new strategy whose records are still to move. Taken before any shard's lock, never after.
    pub(crate) switches: Mutex<VecDeque<Switch>>,
    /// Held by the one who moves them.
    pub(crate) moving: Mutex<()>,
    /// A promise came while a state was being applied. Relaxed: seen too late, it is asked for again by the next nudge.
    pub(crate) has_early_promise: AtomicBool,
    /// Use over time. Taken before any shard's lock, never after.
    pub(crate) timelines: Mutex<Times>,
}

/// Records of a space that are still to move.
#[derive(Debug)]
pub(crate) struct Switch {
    pub info: Arc<SpaceInfo>,
    /// Priorities of LFU are made anew.
    pub ages: bool,
}

impl Engine {
    /// An engine without any range or namespace; [`Engine::apply_view`] gives it both.
    pub fn new(options: Options) -> Self {
        let range_bits = u32::from(options.range_bits.clamp(1, 16));
        let shard_bits = options.shards.clamp(1, SHARDS_MAX).ilog2().min(range_bits);
        let shared = Shared {
            range_bits,
            shard_bits,
            charge: options.charge,
            lease: options.lease,
            sealer: options.sealer,
            chunk_bytes: options.chunk_bytes,
            scripts: ringhold_script::Pool::default(),
            cpu_clock: options.cpu_clock,
            script_time_us: AtomicU64::new(0),
            total: Budget::default(),
            ticks: AtomicU64::new(1),
            next_due: NextDue::default(),
            ranges: Ranges::default(),
            listed_ranges: AtomicU64::new(0),
            dropped: Dropped::default(),
            local: Local::new(&options.local, &options.local_tiers, options.run),
            dirty: Dirty::default(),
            has_tiers: AtomicBool::new(false),
            loads: Loads::default(),
            stored_replies: StoredReplies::default(),
            fences: Fences::default(),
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
            acting: AtomicU64::new(0),
            switches: Mutex::default(),
            moving: Mutex::default(),
            has_early_promise: AtomicBool::new(false),
            timelines: Mutex::default(),
        }
    }

    /// `applied` of the state that the engine acts by.
    #[inline]
    pub fn applied_index(&self) -> u64 {
        self.applied.load(Acquire)
    }

    /// The shard of a record, locked, and the slot of its key; `None`: it is not there.
    pub(crate) fn find(&self, location: RecordLocation, key: &[u8]) -> Option<(MutexGuard<'_, Shard>, u32)> {
        let number = self.view.load().space(location.namespace, location.backend)?.number;
        let shard = self.shard_of(location.hash).lock();
        let at = shard.find(number, location.hash, key)?;
        Some((shard, at))
    }

    /// The lowest hash of a range.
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
