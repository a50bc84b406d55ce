//! Adds a range's records to the eviction lists and the expiry wheel when this node becomes its primary, and removes
//! them when it stops being the primary. Other replicas never expire or evict a record on their own (rules E1 and E2).
//!
//! A change of primary only marks the range. Its records follow in the background, in bounded slices of a *pass* over
//! the shard. The pass first examines all slots, and then merges the new records into the lists, the oldest first. Each
//! gets the rank that it would have if this node had led it all along (`table::tick_history`). A replica knows enough
//! for that, because it sees every write and learns of reads through notes (`table::read_notes`).
//!
//! Requests never wait for a pass. They use a record whether or not it is listed, and `sample` finds their victims.

use std::{cmp::Reverse, collections::BinaryHeap};

use crate::{
    policy::{PoolCharge, entry_order},
    records::UNLISTED,
    table::{Engine, Entrant, Relisting, RelistingPass, Shard, Shared},
};

/// The most slots that a pass examines per acquisition of the shard's lock.
const SLOTS_PER_LOCK: u32 = 256;
/// A shard with at most this many records makes its pass at once, so that a small cache is never out of order.
const AT_ONCE_MAX: usize = if cfg!(test) { 2 } else { 128 };

impl Engine {
    /// Whether the eviction lists of any shard lag behind a change of primary.
    #[inline]
    pub(crate) fn is_relisting(&self) -> bool {
        self.shared.relisting.lagging_shards() != 0
    }

    /// Does one slice of a pass. Returns false if all shards are up to date.
    pub(crate) fn relist_one(&self) -> bool {
        let number = self.shared.relisting.lagging_shards().trailing_zeros() as usize;
        let Some(shard) = self.shards.get(number) else { return false };
        shard.lock().continue_pass(&self.shared, SLOTS_PER_LOCK);
        true
    }
}

impl Shard {
    /// Marks a range for the next pass if this node has become its primary, or no longer is.
    #[inline]
    pub(crate) fn relist(&mut self, shared: &Shared, part: usize) {
        if self.parts[part].range.may_order() != self.parts[part].is_listed {
            self.mark_for_pass(shared, part);
        }
    }

    #[cold]
    fn mark_for_pass(&mut self, shared: &Shared, part: usize) {
        let range = &self.parts[part].range;
        // A range that is being wiped loses its records anyway, so do not add them to the lists or remove them here.
        if range.is_wiping() {
            return;
        }
        if range.records() == 0 {
            return self.set_listed(shared, part, range.may_order(), Relisting::Done);
        }
        self.set_listed(shared, part, range.may_order(), Relisting::Waiting);
        shared.relisting.mark_lagging(self.number());
        if self.slots.len() <= AT_ONCE_MAX {
            // One slice examines the slots, and another merges the records.
            self.continue_pass(shared, 2 * SLOTS_PER_LOCK);
        }
    }

    pub(super) fn continue_pass(&mut self, shared: &Shared, slots_max: u32) {
        let (mut pass, mut budget) = (self.relisting_pass.take().unwrap_or_else(|| self.begin_pass()), slots_max);
        while budget > 0
            && let Some(at) = pass.next
        {
            budget -= 1;
            pass.next = self.slots.has(at + 1).then_some(at + 1);
            self.unlist_if_not_led(shared, at);
            pass.entrants.extend(self.entrant(shared, at).map(Reverse));
        }
        while budget > 0
            && let Some(&Reverse(entrant)) = pass.entrants.peek()
        {
            budget -= 1;
            let tick = self.entrant(shared, entrant.at).map(|current| match current == entrant {
                true => shared.relisting.tick_at(entrant.order.0),
                // The record was used after its slot was examined.
                false => shared.tick(),
            });
            if tick.is_none_or(|tick| self.merge(shared, entrant.at, tick, &mut budget)) {
                pass.entrants.pop();
            }
        }
        #[cfg(test)]
        self.note_examined(slots_max - budget);
        if pass.next.is_none() && pass.entrants.is_empty() {
            self.end_pass(shared);
        } else {
            self.relisting_pass = Some(pass);
        }
    }

    fn begin_pass(&mut self) -> RelistingPass {
        let mut records = 0;
        for part in self.parts.iter_mut().filter(|part| part.relisting == Relisting::Waiting) {
            part.relisting = Relisting::Running;
            records += if part.is_listed { part.range.records() as usize } else { 0 };
        }
        RelistingPass { next: Some(0), entrants: BinaryHeap::with_capacity(records) }
    }

    fn end_pass(&mut self, shared: &Shared) {
        for part in 0..self.parts.len() {
            if self.parts[part].relisting == Relisting::Running {
                self.set_listed(shared, part, self.parts[part].is_listed, Relisting::Done);
            }
        }
        if self.parts.iter().all(|part| part.relisting == Relisting::Done) {
            shared.relisting.mark_caught_up(self.number());
        }
    }

    /// Describes the record in a slot, if the current pass has to add it to the lists.
    fn entrant(&self, shared: &Shared, at: u32) -> Option<Entrant> {
        let slot = self.slots.live(at).filter(|slot| !slot.is_listed())?;
        let part = &self.parts[self.part_index(shared, slot.hash)];
        (part.is_listed && part.relisting == Relisting::Running).then(|| Entrant { order: self.entry_order(at), at })
    }

    /// Returns a record's creation time or last access, as its policy requires, and a tie-breaker.
    pub(crate) fn entry_order(&self, at: u32) -> (u64, u64) {
        let slot = self.slots.get(at);
        let space = self.space_at(slot.space).expect("a used slot's space is there");
        entry_order(space.list_of(slot), &self.slots, at)
    }

    /// Adds a record to its eviction list at the position of `tick`, and schedules its expiry. Returns false if `budget`
    /// ran out before that position was found.
    pub(super) fn merge(&mut self, shared: &Shared, at: u32, tick: u64, budget: &mut u32) -> bool {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let (pool, list, deadline) = (space.pool_of(slot), space.list_of(slot), slot.deadline_ms());
        let pool_charge = PoolCharge { pool, bytes: (shared.charge)(slot.block()) };
        let is_added = self.lists.add_with(&mut self.slots, pool_charge, at, list, |policy, slots| {
            policy.merge(slots, &pool.common, at, tick, budget)
        });
        if is_added {
            self.expire_at(shared, at, (deadline != 0).then_some(deadline));
        }
        is_added
    }

    /// Removes a record from its eviction list and cancels its expiry, if this node no longer leads it. Returns whether
    /// it did.
    pub(super) fn unlist_if_not_led(&mut self, shared: &Shared, at: u32) -> bool {
        let listed = self.slots.live(at).filter(|slot| slot.is_listed());
        if listed.is_none_or(|slot| self.parts[self.part_index(shared, slot.hash)].is_listed) {
            return false;
        }
        self.delist(shared, at);
        self.slots.get_mut(at).set_list(UNLISTED);
        self.wheel.suspend(&mut self.slots, at);
        self.field_schedule.remove(at);
        true
    }

    /// Removes a record from its eviction list and returns its memory charge.
    pub(crate) fn delist(&mut self, shared: &Shared, at: u32) -> u64 {
        let slot = self.slots.get(at);
        let bytes = (shared.charge)(slot.block());
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool = space.pool_of(slot);
        self.lists.remove(&mut self.slots, PoolCharge { pool, bytes }, at);
        bytes
    }

    /// Returns the slots of all records in a range, across all spaces and generations.
    pub(crate) fn slots_of(&self, shared: &Shared, part: usize) -> Vec<u32> {
        let (first, last) = self.hashes_of(shared, part);
        let mut slots = Vec::with_capacity(self.parts[part].range.records() as usize);
        for space in self.spaces.iter().flatten() {
            let mut from = Some(first);
            while let Some(hash) = from.filter(|hash| *hash <= last) {
                let bucket = space.index.bucket_of(hash);
                let inside = |at: &u32| (first..=last).contains(&self.slots.get(*at).hash);
                slots.extend(space.index.chain(&self.slots, bucket).filter(inside));
                from = space.index.bucket_end(hash, bucket);
            }
        }
        slots
    }
}
