//! Exact FIFO: the oldest item is evicted first. An item's rank is the tick at which it was written.
//!
//! Overwriting an item makes it new, as its `created_at` shows. An increment or a TTL change does not.

use super::{chain::Chain, common::Common, order::Policy};
use crate::records::Slab;

/// The FIFO eviction policy. The chain runs from the oldest to the newest item.
#[derive(Debug, Default)]
pub(super) struct Fifo(Chain);

impl Policy for Fifo {
    fn insert(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64) {
        self.0.push(slots, at, tick);
    }

    fn chain(&self, queue: usize) -> Option<&Chain> {
        (queue == 0).then_some(&self.0)
    }

    fn seek(&mut self, slots: &Slab, _: &Common, _: u32, tick: u64, budget: &mut u32) -> bool {
        self.0.seek(slots, tick, budget)
    }

    fn touch(&mut self, _: &mut Slab, _: &Common, _: u32, _: u64) -> bool {
        false
    }

    fn renew(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64, is_new: bool) -> bool {
        if is_new {
            self.0.move_back(slots, at, tick);
        }
        is_new
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.0.renumber(slots, from, to);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.unlink(slots, at);
    }
}
