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

    fn merge(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        let is_found = self.0.seek(slots, tick, budget);
        if is_found {
            self.insert(slots, common, at, tick);
        }
        is_found
    }

    fn touch(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64) -> bool {
        let is_first = self.0.first() == Some(at);
        self.0.move_back(slots, at, tick);
        is_first
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.unlink(slots, at);
    }
}
