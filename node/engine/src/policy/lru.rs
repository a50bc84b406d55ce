//! Exact LRU and FIFO, which differ only in what makes an item the newest.
//!
//! In LRU, an item's rank is the tick of its last access. In FIFO, it is the tick at which the item was written.
//! Overwriting an item makes it new, as its `created_at` shows. An increment or a TTL change does not.

use super::{chain::Chain, common::Common, order::Policy};
use crate::records::Slab;

/// Evicts the least recently used item first.
pub(super) type Lru = ByTick<true>;
/// Evicts the oldest item first.
pub(super) type Fifo = ByTick<false>;

/// A chain from the lowest to the highest tick, in which either accesses or overwrites move an item to the back.
#[derive(Debug, Default)]
pub(super) struct ByTick<const IS_BY_USE: bool>(Chain);

impl<const IS_BY_USE: bool> Policy for ByTick<IS_BY_USE> {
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
        if !IS_BY_USE {
            return false;
        }
        let is_first = self.0.first() == Some(at);
        self.0.move_back(slots, at, tick);
        is_first
    }

    fn renew(&mut self, slots: &mut Slab, _: &Common, at: u32, tick: u64, is_new: bool) -> bool {
        let moves = !IS_BY_USE && is_new;
        if moves {
            self.0.move_back(slots, at, tick);
        }
        moves
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.0.renumber(slots, from, to);
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        self.0.unlink(slots, at);
    }
}
