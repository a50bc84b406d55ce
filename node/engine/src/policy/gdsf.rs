//! GDSF (Cherkasova, 1998): evicts the item with the lowest *priority*, and on a tie the one that has had it longest.
//! The priority is the item's accesses per byte plus the pool's *age*, which is the highest priority that any eviction
//! candidate has had. So one large item makes room for many small ones, and an item that is no longer used is
//! eventually evicted, however small it is.
//!
//! A read only marks the item, which is nearly free. A marked item is spared and repositioned when it reaches the
//! front. The order is exact across the shards of a pool.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{
    column::Column,
    common::Common,
    order::{Policy, Verdict},
    rank::Rank,
    treap::{Major, Treap},
};
use crate::records::{Slab, charge};

/// The highest access count that is kept for an item. It is also the mask for that count in the slot's mark.
const USES: u8 = 15;
/// The bit in a slot's mark that says that the item was accessed since its priority was last computed.
const USED: u8 = USES + 1;
/// The fixed-point scale of priorities: that of a one-byte item with one access. It is large enough that even the
/// largest item's priority does not round to zero.
const ONE: u64 = 1 << 26;

/// The GDSF eviction policy.
#[derive(Debug, Default)]
pub(super) struct Gdsf(Treap<Column<u64>>);

impl Major for Column<u64> {
    fn of(&self, _: &Slab, at: u32) -> u64 {
        self.get(at)
    }
}

impl Gdsf {
    /// Computes an item's priority from its access count and size, and inserts it into the treap.
    fn place(&mut self, slots: &mut Slab, common: &Common, at: u32, uses: u8, tick: u64) {
        slots.get_mut(at).set_mark(uses);
        let slot = slots.get(at);
        let bytes = slot.block.as_ref().map_or_else(|| slot.simulated_charge(), charge::full);
        let priority = u64::from(uses) * ONE / bytes;
        self.0.major.set(at, common.gdsf_age.load(Relaxed).saturating_add(priority));
        slots.set_rank(at, tick);
        self.0.insert(slots, at);
    }
}

impl Policy for Gdsf {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        let uses = slots.get(at).access_count.saturating_add(1).min(u32::from(USES)) as u8;
        self.place(slots, common, at, uses, tick);
    }

    fn touch(&mut self, slots: &mut Slab, _: &Common, at: u32, _: u64) -> bool {
        let slot = slots.get_mut(at);
        slot.set_mark(USED | ((slot.mark() & USES) + 1).min(USES));
        false
    }

    fn renew(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, _: bool) -> bool {
        let uses = slots.get(at).mark() & USES;
        self.0.remove(slots, at);
        self.place(slots, common, at, uses, tick);
        true
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.0.remove(slots, from);
        self.0.major.set(to, self.0.major.get(from));
        self.0.insert(slots, to);
    }

    fn shrink(&mut self, slots: usize) {
        self.0.major.truncate(slots);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.remove(slots, at);
        if self.0.len() == 0 {
            *self = Self::default();
        }
    }

    fn first(&self, _: usize) -> Option<u32> {
        self.0.first()
    }

    fn rank(&self, _: usize) -> Rank {
        self.0.rank()
    }

    fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        self.0.rank_of(slots, at)
    }

    fn len(&self, queue: usize) -> u64 {
        if queue == 0 { self.0.len() } else { 0 }
    }

    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        self.0.after(slots, at)
    }

    fn examine(&mut self, slots: &mut Slab, common: &Common, _: usize, ticks: &AtomicU64) -> Verdict {
        let Some(at) = self.0.first() else { return Verdict::Empty };
        common.gdsf_age.fetch_max(self.0.rank().major, Relaxed);
        let mark = slots.get(at).mark();
        if mark & USED == 0 {
            return Verdict::Victim(at);
        }
        self.0.remove(slots, at);
        self.place(slots, common, at, mark & USES, ticks.fetch_add(1, Relaxed));
        Verdict::Spared
    }
}
