//! Evicts the item that expires soonest. Items without a TTL are evicted last, the oldest first. The order is exact.
//!
//! The items are in a [`Treap`] that is keyed by their deadlines, so an item must be unlinked before its deadline
//! changes.

use super::{
    common::Common,
    order::Policy,
    rank::Rank,
    treap::{Deadlines, Treap},
};
use crate::records::Slab;

/// The eviction policy that evicts the item closest to expiry.
#[derive(Debug, Default)]
pub(super) struct Soonest(Treap<Deadlines>);

impl Policy for Soonest {
    fn insert(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64) {
        slots.set_rank(at, tick);
        self.0.insert(slots, at);
    }

    fn touch(&mut self, _: &mut Slab, _: &Common, _: u32, _: u64) -> bool {
        false
    }

    fn prepare(&mut self, slots: &mut Slab, at: u32) {
        self.0.remove(slots, at);
    }

    fn renew(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64, is_new: bool) -> bool {
        if is_new {
            slots.set_rank(at, tick);
        }
        self.0.insert(slots, at);
        true
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.0.remove(slots, from);
        self.0.insert(slots, to);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.remove(slots, at);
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
}
