//! Exact LFU: evicts the item with the lowest *priority*, and on a tie the least recently used one.
//!
//! An item's use count starts at one plus its recorded reads, and each read or overwrite adds one. Without aging, that
//! count is the priority. With dynamic aging (Arlitt et al., 1999), the priority is the count plus the pool's *age* at
//! the item's last use, where the age is the highest priority of any victim so far. Items that were popular long ago
//! thus fall behind those in use now.
//!
//! Items of equal priority share a bucket, in order of last use. The buckets are sorted by priority, so each operation
//! costs one search among the distinct priorities.

use std::{
    collections::BTreeMap,
    ops::Bound::{Excluded, Unbounded},
    sync::atomic::Ordering::Relaxed,
};

use super::{chain::Chain, column::Column, common::Common, order::Policy, rank::Rank};
use crate::records::Slab;

/// The LFU eviction policy.
#[derive(Debug, Default)]
pub(super) struct Lfu {
    buckets: BTreeMap<u64, Chain>,
    /// The use count of the item in each slot.
    uses: Column<u32>,
    /// The pool's age at each item's last use. It allocates nothing while aging is off.
    ages: Column<u64>,
    len: u64,
}

impl Lfu {
    fn priority(&self, at: u32) -> u64 {
        self.ages.get(at).saturating_add(u64::from(self.uses.get(at)))
    }

    fn enter(&mut self, slots: &mut Slab, common: &Common, at: u32, uses: u32, tick: u64) {
        self.uses.set(at, uses);
        self.ages.set(at, common.lfu_age());
        self.buckets.entry(self.priority(at)).or_default().push(slots, at, tick);
    }

    fn leave(&mut self, slots: &mut Slab, at: u32) {
        let priority = self.priority(at);
        let bucket = self.buckets.get_mut(&priority).expect("a listed item's bucket is there");
        bucket.unlink(slots, at);
        if bucket.len() == 0 {
            self.buckets.remove(&priority);
        }
    }
}

impl Policy for Lfu {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        let uses = slots.get(at).access_count.saturating_add(1);
        self.enter(slots, common, at, uses, tick);
        self.len += 1;
    }

    fn seek(&mut self, slots: &Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        let uses = slots.get(at).access_count.saturating_add(1);
        let bucket = self.buckets.get_mut(&common.lfu_age().saturating_add(uses.into()));
        bucket.is_none_or(|bucket| bucket.seek(slots, tick, budget))
    }

    fn touch(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) -> bool {
        self.leave(slots, at);
        self.enter(slots, common, at, self.uses.get(at).saturating_add(1), tick);
        true
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.uses.set(to, self.uses.get(from));
        self.ages.set(to, self.ages.get(from));
        let priority = self.priority(to);
        self.buckets.get_mut(&priority).expect("a listed item's bucket is there").renumber(slots, from, to);
    }

    fn shrink(&mut self, slots: usize) {
        self.uses.truncate(slots);
        self.ages.truncate(slots);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.leave(slots, at);
        self.len -= 1;
        if self.len == 0 {
            *self = Self::default();
        }
    }

    fn first(&self, _: usize) -> Option<u32> {
        self.buckets.first_key_value()?.1.first()
    }

    fn rank(&self, _: usize) -> Rank {
        self.buckets
            .first_key_value()
            .map_or(Rank::NONE, |(priority, bucket)| Rank { major: *priority, minor: bucket.head_rank() })
    }

    fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        Rank { major: self.priority(at), minor: slots.rank(at) }
    }

    fn len(&self, queue: usize) -> u64 {
        if queue == 0 { self.len } else { 0 }
    }

    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        let more = (Excluded(self.priority(at)), Unbounded);
        let next = || self.buckets.range(more).next()?.1.first();
        Chain::after(slots, at).or_else(next)
    }

    fn evict(&mut self, _: &Slab, common: &Common, at: u32) {
        if common.lfu_ages.load(Relaxed) {
            common.lfu_age.fetch_max(self.priority(at), Relaxed);
        }
    }
}
