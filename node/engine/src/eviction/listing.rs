//! Which records are in the lists of eviction and in the wheel: those whose end this node orders.
//!
//! At a copy a record neither expires nor is evicted of the node's own accord. When the node becomes the range's primary, the
//! records enter the lists and the wheel, in the order of their last access as far as it is known here: a copy hears of writes
//! when they happen, of reads when it is filled.
//!
//! After the loss of a node that may be millions of records, for which nobody waits: a lease would end meanwhile. Only a bounded number
//! changes lists at once. The other ranges follow when they are first used, when room is needed, or one after the other in the
//! background.

use crate::{
    policy::{PoolCharge, entry_order},
    table::{Engine, Shard, Shared},
};

impl Engine {
    /// Brings the lists in line with the role of one more range. False: they are.
    pub(crate) fn relist_one(&self) -> bool {
        self.shards.iter().any(|shard| shard.lock().relist_next(&self.shared))
    }
}

impl Shard {
    /// The same for a range of this shard. Those without records cost nothing.
    fn relist_next(&mut self, shared: &Shared) -> bool {
        (0..self.parts.len()).any(|part| self.relist(shared, part) > 0)
    }

    /// Brings the lists in line with what this node is to a range, if it has no more records than `budget`, which falls by as many.
    pub(crate) fn relist_some(&mut self, shared: &Shared, part: usize, budget: &mut u64) {
        if self.parts[part].range.records() <= *budget {
            *budget -= self.relist(shared, part);
        }
    }

    /// Brings the lists in line with what this node is to a range by now. One pass over the range's records, if that changed; says how
    /// many there are.
    #[inline]
    pub(crate) fn relist(&mut self, shared: &Shared, part: usize) -> u64 {
        let is_listed = self.parts[part].range.may_order();
        if is_listed == self.parts[part].is_listed { 0 } else { self.change_lists(shared, part, is_listed) }
    }

    #[cold]
    fn change_lists(&mut self, shared: &Shared, part: usize, is_listed: bool) -> u64 {
        // What is being wiped goes whether it is listed or not.
        if self.parts[part].range.is_wiping() {
            return 0;
        }
        let slots = self.slots_of(shared, part);
        let records = slots.len() as u64;
        // In this order, a reservation's share is never smaller than the listed records call for.
        if is_listed {
            self.set_listed(shared, part, true);
            self.list(shared, slots);
        } else {
            self.unlist(shared, &slots);
            self.set_listed(shared, part, false);
        }
        records
    }

    fn list(&mut self, shared: &Shared, slots: Vec<u32>) {
        for (_, at) in self.in_order(slots) {
            let slot = self.slots.get(at);
            let (deadline, charge) = (slot.deadline_ms(), (shared.charge)(slot.bytes()));
            self.expire_at(shared, at, (deadline != 0).then_some(deadline));
            self.enlist(at, shared.tick(), charge);
        }
    }

    fn unlist(&mut self, shared: &Shared, slots: &[u32]) {
        for &at in slots {
            self.delist(shared, at);
            self.wheel.suspend(&mut self.slots, at);
        }
    }

    /// Takes a record out of its list; returns what it is charged.
    pub(crate) fn delist(&mut self, shared: &Shared, at: u32) -> u64 {
        let slot = self.slots.get(at);
        let bytes = (shared.charge)(slot.bytes());
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        let pool = space.pool_of(slot);
        self.lists.take(&mut self.slots, PoolCharge { pool, bytes }, at);
        bytes
    }

    /// Records by the lists that they are to enter, and there by what their slots tell of their age or last use.
    fn in_order(&self, slots: Vec<u32>) -> Vec<(usize, u32)> {
        let list = |at: u32| {
            let slot = self.slots.get(at);
            let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
            space.list_of(slot)
        };
        let mut slots: Vec<_> = slots.into_iter().map(|at| (list(at), at)).collect();
        slots.sort_by_cached_key(|(list, at)| (*list, entry_order(*list, &self.slots, *at)));
        slots
    }

    /// The slots of a range, of all spaces and generations.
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
