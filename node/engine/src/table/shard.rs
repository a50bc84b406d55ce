//! One shard: the records of consecutive ranges, under one lock. Everything here runs with the lock held.
//!
//! Invariant: a slot in use is in the index and tag sets of its space, and counted by its range, its space and the budgets;
//! it is in a list of its pool, and in the wheel if it has a deadline, while this node is the primary that orders the
//! end of its range's records (`RangeState::is_listed`). The ways in and out are in `link`, what makes effects of them in `order`.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{Generation, RangeId};

use super::{
    claims::Claims,
    fences::Fences,
    holds::Holds,
    key_waits::KeyWaits,
    lease::Lease,
    range::state::{RangeState, Ranges},
    space::{Space, SpaceInfo},
    stored_replies::StoredReplies,
};
use crate::{
    policy::Lists,
    records::{Budget, Charge, Dirty, Dropped, Loads, Local, NextDue, RecordLocation, Slab, Slot, Wheel},
    replica::Range,
    seal::Sealer,
};

/// What all shards share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub range_bits: u32,
    pub shard_bits: u32,
    pub charge: Charge,
    pub lease: Arc<dyn Lease>,
    pub sealer: Arc<Sealer>,
    pub chunk_bytes: usize,
    /// The Lua interpreters and compiled scripts.
    pub scripts: ringhold_script::Pool,
    /// See [`Options::cpu_clock`](super::engine::Options::cpu_clock).
    pub cpu_clock: fn() -> std::time::Duration,
    /// The last result of `TIME` in a script, in microseconds since 1970.
    pub script_time_us: AtomicU64,
    /// Everything the node holds.
    pub total: Budget,
    /// Order of all accesses; see [`Shared::tick`].
    pub ticks: AtomicU64,
    /// Nothing on the node is due before; lowered by every insert, raised by sweeps.
    pub next_due: NextDue,
    pub ranges: Ranges,
    /// Ranges whose records are in the lists of eviction. Written under their shards' locks. Relaxed: a mere count.
    pub listed_ranges: AtomicU64,
    pub dropped: Dropped,
    pub local: Local,
    pub dirty: Dirty,
    /// Set with the first record in two tiers, and with a config that makes such; so that nobody else pays for them. Relaxed: who does
    /// not see it yet came before.
    pub has_tiers: AtomicBool,
    pub loads: Loads,
    pub stored_replies: StoredReplies,
    pub fences: Fences,
    /// Items taken in beyond the limits, ever, because nothing could go; see `Plan::overdraw`. Relaxed: a mere count.
    pub overdrawn_items: AtomicU64,
    /// Bytes of them.
    pub overdrawn_bytes: AtomicU64,
}

impl Shared {
    /// The place of an access in the order of all accesses of the node. Taken under the shard's lock, so that a shard's
    /// accesses have ascending ticks, and before the record is looked up: the atomic operation would hold up the loads
    /// after it, which so overlap with the lookup's.
    pub(crate) fn tick(&self) -> u64 {
        self.ticks(1)
    }

    /// The first of so many places, for reads of several shards. Others may have got later ones under a shard's lock before: lists put up
    /// with that.
    pub(crate) fn ticks(&self, count: u64) -> u64 {
        self.ticks.fetch_add(count, Relaxed)
    }

    /// Whether a backend still has a row of a record that is gone. The row has to be removed before the key is written to memory alone.
    pub(crate) fn has_row_to_remove(&self, info: &SpaceInfo, hash: u64) -> bool {
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        self.has_tiers.load(Relaxed) && self.dropped.has(info.backend, location)
    }
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Shard {
    first_range: usize,
    pub slots: Slab,
    pub wheel: Wheel,
    pub parts: Vec<RangeState>,
    pub spaces: Vec<Option<Box<Space>>>,
    pub(crate) lists: Lists,
    pub(crate) claims: Claims,
    pub(crate) holds: Holds,
    pub(crate) key_waits: KeyWaits,
    /// Where the wipe of a lost range goes on.
    pub(crate) wipe: Wipe,
    /// Nothing of this shard is due before.
    pub next_due: u64,
    /// Most slots that one hold of the lock has looked at for expiry or a walk, and how many such holds there were.
    #[cfg(test)]
    pub looks: (u32, u32),
}

/// A place in the walk over the records of one range in all spaces.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wipe {
    /// Place of the range in its shard.
    pub(crate) range: usize,
    /// Number of the space.
    pub(crate) space: usize,
    /// Hash in it.
    pub(crate) hash: u64,
}

impl Shard {
    pub(crate) fn new(number: usize, shared: &Shared) -> Self {
        let ranges = 1usize << (shared.range_bits - shared.shard_bits);
        let first_range = number * ranges;
        let part = |id| RangeState::new(Range::new(RangeId(id as u16)));
        Self {
            first_range,
            slots: Slab::new(),
            wheel: Wheel::new(),
            parts: (first_range..first_range + ranges).map(part).collect(),
            spaces: Vec::new(),
            lists: Lists::new(number),
            claims: Claims::default(),
            holds: Holds::default(),
            key_waits: KeyWaits::default(),
            wipe: Wipe::default(),
            next_due: u64::MAX,
            #[cfg(test)]
            looks: (0, 0),
        }
    }

    /// Tests bound what one hold of the lock does by what is noted here.
    #[cfg(test)]
    pub(crate) fn note_looks(&mut self, slots: u32) {
        self.looks = (self.looks.0.max(slots), self.looks.1 + 1);
    }

    /// The place in `parts` of the range of a hash of this shard.
    pub(crate) fn part_index(&self, shared: &Shared, hash: u64) -> usize {
        (hash >> (64 - shared.range_bits)) as usize - self.first_range
    }

    /// The same for any hash; `None`: it is of another shard.
    pub(crate) fn part_checked(&self, shared: &Shared, hash: u64) -> Option<usize> {
        let part = ((hash >> (64 - shared.range_bits)) as usize).checked_sub(self.first_range)?;
        (part < self.parts.len()).then_some(part)
    }

    /// The same, for a range of this shard.
    pub(crate) fn part_of(&self, id: RangeId) -> usize {
        usize::from(id.0) - self.first_range
    }

    /// The shard's part of a space, made at its first use.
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
        self.spaces[number] = Some(Box::new(Space::new(info, shared.shard_bits)));
    }

    /// The shard's part of the space with this number, if it has one.
    pub(crate) fn space_at(&self, number: u16) -> Option<&Space> {
        self.spaces.get(usize::from(number))?.as_deref()
    }

    /// The generation of a space, as the shard has it.
    pub(crate) fn generation(&self, info: &SpaceInfo) -> Generation {
        self.space_at(info.number).map_or(info.generation, |space| space.generation)
    }

    /// The slot of a key, whatever its time and generation.
    pub(crate) fn find(&self, number: u16, hash: u64, key: &[u8]) -> Option<u32> {
        self.space_at(number)?.index.find(&self.slots, hash, key)
    }

    /// The slot of a key's record of the current generation, even if its time is over.
    pub(crate) fn find_current(&self, number: u16, hash: u64, key: &[u8]) -> Option<u32> {
        self.find(number, hash, key).filter(|at| !self.is_stale(self.slots.get(*at)))
    }

    /// True when a slot holds a record of its space's current generation whose time is not over.
    pub(crate) fn is_live(&self, slot: &Slot, now_ms: u64) -> bool {
        !self.is_stale(slot) && !slot.is_due(now_ms)
    }

    /// The same of one that may be past its time, as long as it is kept for those who take it.
    pub(crate) fn is_kept(&self, slot: &Slot, now_ms: u64) -> bool {
        !self.is_stale(slot) && (!slot.is_due(now_ms) || slot.end_ms() > now_ms)
    }

    /// True when a slot holds a record of an older generation of its space.
    pub(crate) fn is_stale(&self, slot: &Slot) -> bool {
        let space = self.spaces[usize::from(slot.space)].as_ref();
        space.is_none_or(|space| space.ordinal != slot.generation())
    }

    /// An access: the record becomes the last to go, as far as its policy cares.
    pub(crate) fn touch(&mut self, at: u32, tick: u64) {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool = space.pool_of(slot);
        self.lists.touch(&mut self.slots, pool, at, tick);
    }

    /// Notes whether a range's records are in the lists of eviction.
    pub(crate) fn set_listed(&mut self, shared: &Shared, part: usize, is_listed: bool) {
        match (std::mem::replace(&mut self.parts[part].is_listed, is_listed), is_listed) {
            (false, true) => _ = shared.listed_ranges.fetch_add(1, Relaxed),
            (true, false) => _ = shared.listed_ranges.fetch_sub(1, Relaxed),
            _ => {}
        }
    }

    /// Lowest hash of the shard.
    pub(crate) fn first_hash(&self, shared: &Shared) -> u64 {
        (self.first_range as u64) << (64 - shared.range_bits)
    }

    /// Highest hash of the shard.
    pub(crate) fn last_hash(&self, shared: &Shared) -> u64 {
        self.first_hash(shared) | u64::MAX.checked_shr(shared.shard_bits).unwrap_or(0)
    }

    /// Lowest and highest hash of a part.
    pub(crate) fn hashes_of(&self, shared: &Shared, part: usize) -> (u64, u64) {
        let first = ((self.first_range + part) as u64) << (64 - shared.range_bits);
        (first, first | (u64::MAX >> shared.range_bits))
    }
}
