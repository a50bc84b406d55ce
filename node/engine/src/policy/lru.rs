//! Exact LRU: the least recently used item is evicted first. An item's rank is the tick of its last access.

use super::{chain::Chain, common::Common, order::Policy};
use crate::records::Slab;

/// The LRU eviction policy. The chain runs from the least to the most recently used item.
#[derive(Debug, Default)]
pub(super) struct Lru(Chain);

impl Policy for Lru {
    fn insert(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64) {
        self.0.push(slots, at, tick);
    }

    fn chain(&self, queue: usize) -> Option<&Chain> {
        (queue == 0).then_some(&self.0)
    }

    fn seek(&mut self, slots: &Slab, _: &Common, _: u32, tick: u64, budget: &mut u32) -> bool {
        self.0.seek(slots, tick, budget)
    }

    fn touch(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64) -> bool {
        let is_first = self.0.first() == Some(at);
        self.0.move_back(slots, at, tick);
        is_first
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.0.renumber(slots, from, to);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.unlink(slots, at);
    }
}
