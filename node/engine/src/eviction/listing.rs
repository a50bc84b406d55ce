//! Adds a range's records to the eviction lists and the expiry wheel when this node becomes its primary, and removes
//! them when it stops being the primary. Other replicas never expire or evict a record on their own (rules E1 and E2).
//!
//! Records enter the lists in the order of their last known access. A replica sees every write, and learns of reads
//! through notes (`table::read_notes`).
//!
//! After the loss of a node this can affect millions of records, and moving them all at once would outlast the lease.
//! So only a bounded number move immediately. The other ranges follow when they are first used, when room is needed, or
//! one by one in the background.

use crate::{
    policy::{PoolCharge, entry_order},
    table::{Engine, Shard, Shared},
};

impl Engine {
    /// Finds one range in which this node's role has changed, and adds its records to the eviction lists or removes
    /// them. Returns false if all ranges are up to date.
    pub(crate) fn relist_one(&self) -> bool {
        self.shards.iter().any(|shard| shard.lock().relist_next(&self.shared))
    }
}

impl Shard {
    /// Like [`Engine::relist_one`], within this shard. It continues past empty ranges until it has updated one that has
    /// records.
    fn relist_next(&mut self, shared: &Shared) -> bool {
        (0..self.parts.len()).any(|part| self.relist(shared, part) > 0)
    }

    /// Calls [`Shard::relist`] for a range if it has at most `budget` records, and deducts the records that moved from
    /// `budget`.
    pub(crate) fn relist_some(&mut self, shared: &Shared, part: usize, budget: &mut u64) {
        if self.parts[part].range.records() <= *budget {
            *budget -= self.relist(shared, part);
        }
    }

    /// Adds a range's records to the eviction lists and the expiry wheel if this node has become its primary, or
    /// removes them if it no longer is. Returns the number of records that were added or removed.
    #[inline]
    pub(crate) fn relist(&mut self, shared: &Shared, part: usize) -> u64 {
        let is_listed = self.parts[part].range.may_order();
        if is_listed == self.parts[part].is_listed { 0 } else { self.change_lists(shared, part, is_listed) }
    }

    #[cold]
    fn change_lists(&mut self, shared: &Shared, part: usize, is_listed: bool) -> u64 {
        // A range that is being wiped loses its records anyway, so do not add them to the lists or remove them here.
        if self.parts[part].range.is_wiping() {
            return 0;
        }
        let slots = self.slots_of(shared, part);
        let records = slots.len() as u64;
        // This node's share of a reservation grows with the number of ranges that are marked as listed. So set the mark
        // before adding the records, and clear it after removing them. Otherwise a namespace could briefly appear to
        // exceed its share.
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
            let (deadline, charge) = (slot.deadline_ms(), (shared.charge)(slot.block()));
            self.expire_at(shared, at, (deadline != 0).then_some(deadline));
            self.enlist(at, shared.tick(), charge);
        }
    }

    fn unlist(&mut self, shared: &Shared, slots: &[u32]) {
        for &at in slots {
            self.delist(shared, at);
            self.wheel.suspend(&mut self.slots, at);
            self.field_schedule.remove(at);
        }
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

    /// Sorts records by their target list, and within a list by creation time or last access, as its policy requires.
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
