//! A shard: the records of consecutive ranges, under one lock. All its methods run with that lock held.
//!
//! Invariant: every used slot is in its space's index and tag sets, and is counted by its range, its space and the
//! budgets. While this node orders the range's evictions and expiries (`RangeState::is_listed`), the slot is also in an
//! eviction list and, if it has a deadline, in the timing wheel. A live hash whose fields have deadlines is then in
//! the field schedule too. `link` maintains this invariant, and `order` turns the changes into effects. After a
//! change of primary, the range's records follow gradually, and `Slot::is_listed` tells which of them have.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{Generation, RangeId};

use super::{
    claims::Claims,
    fences::Fences,
    holds::Holds,
    invalidations::Invalidations,
    jobs::relisting::{Relisting, RelistingPass, RelistingProgress},
    key_waits::KeyWaits,
    lease::Lease,
    memory_cap::{MemoryCap, Stubs},
    prefix_index::PrefixIndex,
    range::state::{RangeState, Ranges},
    read_notes::ReadNotes,
    recent_commits::RecentCommits,
    space::{Space, SpaceInfo},
    stored_replies::StoredReplies,
};
use crate::{
    policy::Lists,
    records::{
        Actors, Budget, Charge, Dirty, Dropped, FieldSchedule, Loads, Local, NextDue, RecordLocation, Removals, Rows,
        Slab, Slot, Wheel,
    },
    replica::Range,
    seal::Sealer,
    simulation::{AutoPolicy, ReadTotals, Sampler},
};

/// The node-wide state that all shards share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub range_bits: u32,
    pub shard_bits: u32,
    pub charge: Charge,
    pub lease: Arc<dyn Lease>,
    pub sealer: Arc<Sealer>,
    pub dictionaries: super::Dictionaries,
    pub chunk_bytes: usize,
    /// The Lua interpreters and compiled scripts.
    pub scripts: ringhold_script::Pool,
    /// See [`Options::cpu_clock`](super::engine::Options::cpu_clock).
    pub cpu_clock: fn() -> std::time::Duration,
    /// The last result of `TIME` in a script, in microseconds since 1970.
    pub script_time_us: AtomicU64,
    /// The node's total usage and limits.
    pub total: Budget,
    /// The bound on the byte limit of `total`, whatever the configuration says.
    pub memory_cap: Option<MemoryCap>,
    /// The logical clock that orders all accesses; see [`Shared::tick`].
    pub ticks: AtomicU64,
    pub relisting: RelistingProgress,
    /// A lower bound on the node's earliest expiry. Inserts lower it, and sweeps raise it.
    pub next_due: NextDue,
    /// Like `next_due`, for the fields of hashes, as a Unix time.
    pub next_field_due: NextDue,
    /// See [`Engine::take_due_hashes`](super::Engine::take_due_hashes).
    pub due_hashes: parking_lot::Mutex<std::collections::BTreeSet<(RecordLocation, Box<str>)>>,
    pub ranges: Ranges,
    pub dropped: Dropped,
    pub local: Local,
    pub dirty: Dirty,
    /// Whether this node has ever seen a write-through or write-behind record or configuration. Until then, operations
    /// skip the checks for such records. Relaxed ordering is enough, because a thread that still reads `false` behaves
    /// as if it had run before the first such record was stored.
    pub has_tiers: AtomicBool,
    /// Whether any record has had a row since the node started.
    pub has_rows: AtomicBool,
    /// Whether this node has ever held a placeholder. It is set under the lock of the placeholder's shard.
    pub has_placeholders: AtomicBool,
    pub loads: Loads,
    pub stored_replies: StoredReplies,
    pub fences: Fences,
    pub recent_commits: RecentCommits,
    pub invalidations: Invalidations,
    pub actors: Actors,
    pub sampler: Sampler,
    pub auto_policy: AutoPolicy,
    /// The sum of [`Pool::overwriting`](crate::policy::Pool::overwriting) of the pools that count towards the total.
    pub overwriting: Budget,
    /// The total number of items that were accepted beyond the limits; see `Plan::overdraw`. It is only a statistic.
    pub overdrawn_items: AtomicU64,
    /// The total bytes that were accepted beyond the limits.
    pub overdrawn_bytes: AtomicU64,
}

impl Shared {
    /// Returns the next *tick*, which is a value of the node's logical access clock.
    ///
    /// Callers take the tick under the shard's lock, so that a shard's accesses have ascending ticks. They take it
    /// before they look up the key, for speed: an atomic operation after the lookup would make the CPU wait for the
    /// lookup's cache misses before it starts later loads.
    pub(crate) fn tick(&self) -> u64 {
        self.ticks(1)
    }

    /// Reserves `count` consecutive ticks for reads in several shards, and returns the first. Other threads may use
    /// later ticks in a shard first, which the eviction lists tolerate.
    pub(crate) fn ticks(&self, count: u64) -> u64 {
        self.ticks.fetch_add(count, Relaxed)
    }

    /// Returns whether a backend or the journal may still have a row of a key that has no live record. That row must be
    /// deleted before the key is written to memory alone.
    pub(crate) fn has_row_to_remove(&self, info: &SpaceInfo, hash: u64) -> bool {
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        self.has_tiers.load(Relaxed)
            && (self.dirty.has(location)
                || self.dropped.has(info.backend, location)
                || self.dropped.has(Rows::Journal, location))
    }
}

/// The records and replication state of consecutive ranges. `parts` has one entry for each range.
#[derive(Debug)]
pub(crate) struct Shard {
    first_range: usize,
    pub slots: Slab,
    /// Each [`PinnedSlots`] of this shard holds a clone, which it takes under the shard's lock.
    pins: Arc<()>,
    /// The stubs among the slots, including those of cleared items that are not freed yet.
    pub stubs: Stubs,
    pub wheel: Wheel,
    pub field_schedule: FieldSchedule,
    pub parts: Vec<RangeState>,
    pub spaces: Vec<Option<Box<Space>>>,
    /// By space number, the changed settings of spaces that this shard has not created yet. The request that creates
    /// one may still use a view from before the change.
    pub(crate) deferred_settings: Vec<Option<Arc<SpaceInfo>>>,
    /// The numbers of the spaces that have a prefix index. It saves looking at thousands of spaces.
    pub(crate) indexed_spaces: Vec<u16>,
    pub(crate) lists: Lists,
    pub(crate) relisting_pass: Option<RelistingPass>,
    pub(crate) claims: Claims,
    pub(crate) holds: Holds,
    pub(crate) key_waits: KeyWaits,
    /// The [encoded](super::KeptResult::encode) results of the writes that share the next write's effect.
    pub(crate) shared_results: Option<bytes::Bytes>,
    /// The recent reads that other replicas have not been told about.
    pub(crate) read_notes: ReadNotes,
    /// The reads that the simulations are compared with.
    pub(crate) read_totals: ReadTotals,
    pub(crate) removals: Removals,
    /// The position at which the current wipe continues.
    pub(crate) wipe: Wipe,
    /// The position at which retained records are freed next.
    pub(crate) freeing: Wipe,
    /// Whether a space may still have records of a cleared generation. It saves looking at thousands of spaces.
    pub(crate) needs_purge: bool,
    /// A lower bound on this shard's earliest expiry.
    pub next_due: u64,
    /// The most slots that an expiry or a walk has examined in one lock acquisition, and the number of such
    /// acquisitions.
    #[cfg(test)]
    pub examined: (u32, u32),
}

/// Slot numbers that are used after their shard was unlocked. While they exist, compaction moves no record of that
/// shard to another slot. A slot may still be freed and reused.
#[derive(Debug)]
pub(crate) struct PinnedSlots {
    pub slots: Vec<u32>,
    _pin: Arc<()>,
}

/// The position of a pass over one range's records in all spaces.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wipe {
    /// The range's index in its shard, or `None` between passes.
    pub range: Option<usize>,
    /// The number of the space that is being scanned.
    pub space: usize,
    /// The next hash to scan in that space.
    pub hash: u64,
}

impl Shard {
    pub(crate) fn new(number: usize, shared: &Shared) -> Self {
        let ranges = 1usize << (shared.range_bits - shared.shard_bits);
        let first_range = number * ranges;
        let part = |id| RangeState::new(Range::new(RangeId(id as u16)));
        Self {
            first_range,
            slots: Slab::new(),
            pins: Arc::default(),
            stubs: Stubs::default(),
            wheel: Wheel::new(),
            field_schedule: FieldSchedule::default(),
            parts: (first_range..first_range + ranges).map(part).collect(),
            spaces: Vec::new(),
            deferred_settings: Vec::new(),
            indexed_spaces: Vec::new(),
            lists: Lists::new(number),
            relisting_pass: None,
            claims: Claims::default(),
            shared_results: None,
            holds: Holds::default(),
            key_waits: KeyWaits::default(),
            read_notes: ReadNotes::new(),
            read_totals: ReadTotals::default(),
            removals: Removals::default(),
            wipe: Wipe::default(),
            freeing: Wipe::default(),
            needs_purge: false,
            next_due: u64::MAX,
            #[cfg(test)]
            examined: (0, 0),
        }
    }

    /// Keeps the records in their slots until the result is dropped.
    pub(crate) fn pin(&self) -> PinnedSlots {
        PinnedSlots { slots: Vec::new(), _pin: self.pins.clone() }
    }

    /// Whether a walk or a change of primary relies on the records staying in their slots.
    pub(crate) fn is_pinning_slots(&self) -> bool {
        Arc::strong_count(&self.pins) > 1 || self.relisting_pass.is_some()
    }

    /// Records how many slots one lock acquisition has examined, so that tests can check the bound.
    #[cfg(test)]
    pub(crate) fn note_examined(&mut self, slots: u32) {
        self.examined = (self.examined.0.max(slots), self.examined.1 + 1);
    }

    /// Returns the index in `parts` of the range that contains `hash`, which must belong to this shard.
    pub(crate) fn part_index(&self, shared: &Shared, hash: u64) -> usize {
        (hash >> (64 - shared.range_bits)) as usize - self.first_range
    }

    /// Returns the index in `parts` of the range that contains `hash`, or `None` if it belongs to another shard.
    pub(crate) fn part_checked(&self, shared: &Shared, hash: u64) -> Option<usize> {
        let part = ((hash >> (64 - shared.range_bits)) as usize).checked_sub(self.first_range)?;
        (part < self.parts.len()).then_some(part)
    }

    /// Returns the index in `parts` of a range of this shard.
    pub(crate) fn part_of(&self, id: RangeId) -> usize {
        usize::from(id.0) - self.first_range
    }

    /// Returns the shard's part of a space, creating it on first use.
    #[inline]
    pub(crate) fn space(&mut self, shared: &Shared, info: &SpaceInfo) -> &mut Space {
        let number = usize::from(info.number);
        if !matches!(self.spaces.get(number), Some(Some(_))) {
            self.make_space(shared, info);
        }
        self.spaces[number].as_mut().expect("made above")
    }

    #[cold]
    fn make_space(&mut self, shared: &Shared, info: &SpaceInfo) {
        let number = usize::from(info.number);
        if self.spaces.len() <= number {
            self.spaces.resize_with(number + 1, || None);
        }
        let deferred = self.deferred_settings.get_mut(number).and_then(Option::take);
        let info = deferred.as_deref().unwrap_or(info);
        let policy = shared.auto_policy.resolve(info.config.strategy);
        self.spaces[number] = Some(Box::new(Space::new(info, policy, shared.shard_bits)));
    }

    /// Returns the shard's part of a space whose settings have changed to `info`. If there is none, the settings are
    /// kept for its creation instead, so that an unused space takes no memory.
    pub(crate) fn space_to_change(&mut self, info: &Arc<SpaceInfo>) -> Option<&mut Space> {
        let number = usize::from(info.number);
        let space = self.spaces.get_mut(number).and_then(Option::as_deref_mut);
        if space.is_none() {
            self.deferred_settings.resize(self.deferred_settings.len().max(number + 1), None);
            self.deferred_settings[number] = Some(info.clone());
        }
        space
    }

    /// Returns the settings with which this shard would create a space now.
    pub(crate) fn settings_for<'a>(&'a self, info: &'a SpaceInfo) -> &'a SpaceInfo {
        self.deferred_settings.get(usize::from(info.number)).and_then(Option::as_deref).unwrap_or(info)
    }

    /// Returns the shard's part of the space with this number, if it exists.
    pub(crate) fn space_at(&self, number: u16) -> Option<&Space> {
        self.spaces.get(usize::from(number))?.as_deref()
    }

    /// Returns a space's prefix index, built or not, and the slots that it refers to.
    pub(crate) fn prefix_index(&mut self, number: u16) -> Option<(&mut PrefixIndex, &Slab)> {
        Some((self.spaces.get_mut(usize::from(number))?.as_mut()?.prefixes.as_mut()?, &self.slots))
    }

    /// Returns a space's generation in this shard, which may be newer than that of `info`.
    pub(crate) fn generation(&self, info: &SpaceInfo) -> Generation {
        self.space_at(info.number).map_or(info.generation, |space| space.generation)
    }

    /// Returns a key's slot, even if its record has expired or was cleared.
    pub(crate) fn find(&self, number: u16, hash: u64, key: &[u8]) -> Option<u32> {
        self.space_at(number)?.index.find(&self.slots, hash, key)
    }

    /// Returns a key's slot if its record belongs to the current generation, even if it has expired.
    pub(crate) fn find_current(&self, number: u16, hash: u64, key: &[u8]) -> Option<u32> {
        self.find(number, hash, key).filter(|at| !self.is_cleared(self.slots.get(*at)))
    }

    /// Returns whether a slot's record is neither cleared nor expired.
    pub(crate) fn is_live(&self, slot: &Slot, now_ms: u64) -> bool {
        !self.is_cleared(slot) && !slot.is_due(now_ms)
    }

    /// Returns whether a slot's record is live or within its stale window.
    pub(crate) fn is_kept(&self, slot: &Slot, now_ms: u64) -> bool {
        !self.is_cleared(slot) && (!slot.is_due(now_ms) || slot.end_ms() > now_ms)
    }

    /// Returns whether a slot's record belongs to a cleared generation of its space.
    pub(crate) fn is_cleared(&self, slot: &Slot) -> bool {
        let space = self.spaces[usize::from(slot.space)].as_ref();
        space.is_none_or(|space| space.ordinal != slot.generation())
    }

    /// Reports an access to a record to its eviction policy.
    pub(crate) fn touch(&mut self, at: u32, tick: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool = space.pool_of(slot);
        self.lists.touch(&mut self.slots, pool, at, tick);
    }

    /// Records whether a range's records belong in the eviction lists, and whether they have followed.
    ///
    /// This node's share of a reservation grows with `listed_ranges`. A range therefore counts as long as any of its
    /// records may be listed. Otherwise a namespace could appear to exceed its share.
    pub(crate) fn set_listed(&mut self, shared: &Shared, part: usize, is_listed: bool, relisting: Relisting) {
        let part = &mut self.parts[part];
        let was_counted = part.may_be_in_lists();
        (part.is_listed, part.relisting) = (is_listed, relisting);
        shared.relisting.recount_range(was_counted, part.may_be_in_lists());
    }

    /// Returns the shard's index in the engine.
    pub(crate) fn number(&self) -> usize {
        self.first_range / self.parts.len()
    }

    /// Returns the shard's lowest hash.
    pub(crate) fn first_hash(&self, shared: &Shared) -> u64 {
        (self.first_range as u64) << (64 - shared.range_bits)
    }

    /// Returns the shard's highest hash.
    pub(crate) fn last_hash(&self, shared: &Shared) -> u64 {
        self.first_hash(shared) | u64::MAX.checked_shr(shared.shard_bits).unwrap_or(0)
    }

    /// Returns the lowest and the highest hash of the range at index `part`.
    pub(crate) fn hashes_of(&self, shared: &Shared, part: usize) -> (u64, u64) {
        let first = ((self.first_range + part) as u64) << (64 - shared.range_bits);
        (first, first | (u64::MAX >> shared.range_bits))
    }
}
