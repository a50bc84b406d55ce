//! The sampled keys, and the simulated caches that hold them.
//!
//! Clients react to the real cache, so their traffic is translated for each simulated one. A client is assumed to store
//! an item after a miss:
//!
//! - If the real cache hits and a simulated one misses, no write follows, so the simulated cache stores the item itself.
//! - If the real cache misses and a simulated one hits, the write that follows would not have happened, so the simulated
//!   cache ignores it.
//! - A real hit on an unknown key concerns an item that is older than the simulation, as after a failover. Every
//!   simulated cache adopts it as a hit.

use std::array;

use hashbrown::HashTable;
use ringhold_model::{
    config::{LfuAging, Strategy},
    wire::{SIMULATED_POLICIES, SIMULATED_SIZES},
};

use super::{
    miniature::{Miniature, Size, Stored},
    sampler::{Event, EventKind},
};

/// The number of simulated caches: first one for each policy, and then one for each size.
pub(super) const CACHES: usize = SIMULATED_POLICIES.len() + SIMULATED_SIZES.len();
/// The most items in a simulated cache of the present size. The others may hold proportionally fewer or more. Together
/// with `KEYS_MAX` and the queue of events, this keeps the simulations below 8 MiB.
pub(super) const ITEMS_MAX: usize = 4_096;
/// The most keys in all simulated caches together.
const KEYS_MAX: usize = 32_000;
/// The slot number of a key that a simulated cache does not hold.
const ABSENT: u16 = u16::MAX;

/// A set of simulated caches, with one bit for each.
pub(super) type Caches = u16;
const ALL: Caches = (1 << CACHES) - 1;

/// A key that at least one simulated cache holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Key {
    pub hash: u64,
    pub generation: u32,
    pub space: u16,
    /// The TTL of the last write, with which simulated caches store the item again.
    ttl_ms: u32,
    slots: [u16; CACHES],
    /// The caches that hold the key. It is empty only while the key is being added, or after it was removed.
    held_by: Caches,
    /// The caches that lacked the key before its last refill.
    refilled: Caches,
    /// Whether the real cache has missed the key since its last write.
    is_missed: bool,
}

/// The sampled keys and the simulated caches.
#[derive(Debug)]
pub(super) struct Sample {
    caches: [Miniature; CACHES],
    /// The keys by number. A key's number is the owner of its items in the caches.
    keys: Vec<Key>,
    numbers: HashTable<u16>,
    free: Vec<u16>,
    /// The time up to which expired items have been removed.
    now_ms: u64,
}

/// Returns the size of a simulated cache, as a multiple of the present size.
fn factor(cache: usize) -> f64 {
    cache.checked_sub(SIMULATED_POLICIES.len()).map_or(1.0, |size| SIMULATED_SIZES[size])
}

/// Iterates over the numbers of the caches in a set.
pub(super) fn each(mut caches: Caches) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let first = (caches != 0).then_some(caches.trailing_zeros() as usize);
        caches &= caches.wrapping_sub(1);
        first
    })
}

impl Sample {
    pub(super) fn new() -> Self {
        let caches = array::from_fn(|at| Miniature::new(SIMULATED_POLICIES.get(at).copied().unwrap_or(Strategy::Lru)));
        Self { caches, keys: Vec::new(), numbers: HashTable::new(), free: Vec::new(), now_ms: 0 }
    }

    /// Sets the sample's share of the present size, and the policy in force.
    pub(super) fn configure(&mut self, size: Size, policy: Strategy, aging: LfuAging) {
        for cache in 0..CACHES {
            self.caches[cache].configure(size.times(factor(cache)), aging);
            if cache >= SIMULATED_POLICIES.len() {
                self.caches[cache].set_policy(policy);
            }
            self.make_room(cache, 0, 0);
        }
    }

    /// Returns the largest fraction of any memory bound that is in use.
    pub(super) fn load(&self) -> f64 {
        let of_cache = |cache: usize| self.caches[cache].len() as f64 / (factor(cache) * ITEMS_MAX as f64);
        (0..CACHES).map(of_cache).fold(self.numbers.len() as f64 / KEYS_MAX as f64, f64::max)
    }

    /// Returns the number of items in a simulated cache of the present size.
    pub(super) fn items(&self) -> usize {
        self.caches[0].len()
    }

    /// Removes the keys for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: impl Fn(&Key) -> bool) {
        for number in 0..self.keys.len() {
            if self.keys[number].held_by != 0 && !keep(&self.keys[number]) {
                self.remove(number as u16);
            }
        }
    }

    /// Applies an event to all simulated caches. For a read, it returns those that missed.
    pub(super) fn apply(&mut self, event: &Event) -> Caches {
        self.expire(event.at_ms);
        let mut known = self.numbers.find(event.hash, |number| self.key(*number).hash == event.hash).copied();
        let is_cleared = |key: &Key| (key.space, key.generation) != (event.space, event.generation);
        if let Some(number) = known.take_if(|number| event.kind == EventKind::Delete || is_cleared(self.key(*number))) {
            self.remove(number);
        }
        let number = match (known, event.kind) {
            (Some(number), _) => number,
            (None, EventKind::Miss | EventKind::LateMiss | EventKind::Delete) => return ALL,
            (None, EventKind::Hit | EventKind::Write | EventKind::EarlyRefill) => self.add(event),
        };
        let key = &mut self.keys[usize::from(number)];
        let (holding, lacking) = (key.held_by, ALL & !key.held_by);
        let (missed, read, written) = match event.kind {
            EventKind::Hit => (if known.is_some() { lacking } else { 0 }, holding, lacking),
            EventKind::Miss => (lacking, holding, 0),
            EventKind::LateMiss => (lacking | key.refilled, holding & !key.refilled, 0),
            EventKind::Write if !key.is_missed => (0, 0, ALL),
            EventKind::Write | EventKind::EarlyRefill | EventKind::Delete => (0, 0, lacking),
        };
        if !event.kind.is_read() {
            (key.ttl_ms, key.refilled) = (event.ttl_ms, lacking);
        }
        key.is_missed = event.kind == EventKind::Miss;
        for cache in each(read) {
            self.caches[cache].read(u32::from(key.slots[cache]));
        }
        if written != 0 {
            let deadline_ms = (key.ttl_ms != 0).then(|| event.at_ms + u64::from(key.ttl_ms));
            self.write(number, written, Stored { bytes: u64::from(event.bytes), deadline_ms });
        }
        missed
    }

    fn write(&mut self, number: u16, caches: Caches, item: Stored) {
        /// A bit beyond those of the caches, which keeps the key from being removed while no cache holds it.
        const PINNED: Caches = 1 << CACHES;
        let at = usize::from(number);
        self.keys[at].held_by |= PINNED;
        for cache in each(caches) {
            let (hash, slot) = (self.keys[at].hash, self.keys[at].slots[cache]);
            if slot != ABSENT {
                self.caches[cache].overwrite(u32::from(slot), item);
                self.make_room(cache, 0, 0);
            } else if self.caches[cache].expect(hash, item.bytes) {
                self.make_room(cache, 1, item.bytes);
                self.keys[at].slots[cache] = self.caches[cache].insert(hash, number, item) as u16;
                self.keys[at].held_by |= 1 << cache;
            }
        }
        self.release(number, PINNED);
    }

    fn make_room(&mut self, cache: usize, items: u64, bytes: u64) {
        while let Some(number) = self.caches[cache].evict_for(items, bytes) {
            self.note_removed(number, cache);
        }
    }

    fn expire(&mut self, now_ms: u64) {
        if now_ms > self.now_ms {
            self.now_ms = now_ms;
            for cache in 0..CACHES {
                while let Some(number) = self.caches[cache].expire(now_ms) {
                    self.note_removed(number, cache);
                }
            }
        }
    }

    fn key(&self, number: u16) -> &Key {
        &self.keys[usize::from(number)]
    }

    fn add(&mut self, event: &Event) -> u16 {
        let Event { hash, generation, space, ttl_ms, .. } = *event;
        let key =
            Key { hash, generation, space, ttl_ms, slots: [ABSENT; CACHES], held_by: 0, refilled: 0, is_missed: false };
        let number = self.free.pop().unwrap_or_else(|| {
            self.keys.push(key);
            (self.keys.len() - 1) as u16
        });
        self.keys[usize::from(number)] = key;
        self.numbers.insert_unique(hash, number, |number| self.keys[usize::from(*number)].hash);
        number
    }

    fn remove(&mut self, number: u16) {
        let Key { held_by, slots, .. } = *self.key(number);
        for cache in each(held_by) {
            self.caches[cache].remove(u32::from(slots[cache]));
        }
        self.release(number, held_by);
    }

    fn note_removed(&mut self, number: u16, cache: usize) {
        self.keys[usize::from(number)].slots[cache] = ABSENT;
        self.release(number, 1 << cache);
    }

    /// Records that these caches no longer hold a key, and forgets the key if they were the last.
    fn release(&mut self, number: u16, caches: Caches) {
        let key = &mut self.keys[usize::from(number)];
        key.held_by &= !caches;
        if key.held_by == 0
            && let Ok(entry) = self.numbers.find_entry(key.hash, |other| *other == number)
        {
            entry.remove();
            self.free.push(number);
        }
    }
}
