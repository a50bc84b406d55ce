//! SIEVE (Zhang et al., 2024). A hand moves from the oldest to the newest item. It spares items that were used since
//! its last pass, and evicts the first one that was not. New items are appended at the newest end.
//!
//! The order is exact across the shards of a pool, because the hand's position is a *round* and a tick. Each shard
//! knows which of its items the hand reaches next, and in which round; the lowest such pair is the hand's position. A
//! shard whose items have all been passed waits for the next round. When it gets a new item, it reads the pool's
//! current round: the item is ahead of the hand in that round, unless the hand has already wrapped around.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{
    chain::Chain,
    common::Common,
    order::{Policy, Verdict},
    rank::Rank,
};
use crate::records::{NIL, Slab};

const VISITED: u8 = 1;

/// The SIEVE eviction policy. The chain runs from the oldest to the newest item.
#[derive(Debug)]
pub(super) struct Sieve {
    items: Chain,
    /// The item in this shard that the hand reaches next.
    hand: u32,
    hand_rank: u64,
    /// The number of the pass over the pool's items in which the hand will reach the item in `hand`.
    round: u64,
}

impl Default for Sieve {
    fn default() -> Self {
        Self { items: Chain::default(), hand: NIL, hand_rank: 0, round: 0 }
    }
}

impl Sieve {
    fn meet(&mut self, slots: &Slab, at: u32, round: u64) {
        (self.hand, self.hand_rank, self.round) = (at, slots.rank(at), round);
    }

    /// Advances the hand, wrapping from the newest item to the oldest in the next round.
    fn advance(&mut self, slots: &Slab) {
        match (Chain::after(slots, self.hand), self.items.first()) {
            (Some(next), _) => self.meet(slots, next, self.round),
            (None, Some(oldest)) => self.meet(slots, oldest, self.round + 1),
            (None, None) => self.hand = NIL,
        }
    }
}

impl Policy for Sieve {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        let slot = slots.get_mut(at);
        slot.set_mark(if slot.access_count > 0 { VISITED } else { 0 });
        let was_empty = self.items.len() == 0;
        self.items.push(slots, at, tick);
        let round = common.round.load(Relaxed);
        // Point this shard's hand at the new item if that is now the next to be examined. It is if the shard was empty,
        // if the hand has passed all other items in this round, or if the item comes from another list and is older
        // than the one at the hand.
        if was_empty || self.round > round || tick < self.hand_rank {
            self.meet(slots, at, round);
        }
    }

    fn warm(&mut self, slots: &mut Slab, _: &Common, at: u32, _: u64) {
        slots.get_mut(at).set_mark(VISITED);
    }

    fn is_warm(&self, slots: &Slab, at: u32) -> bool {
        slots.get(at).mark() == VISITED
    }

    fn seek(&mut self, slots: &Slab, _: &Common, _: u32, tick: u64, budget: &mut u32) -> bool {
        self.items.seek(slots, tick, budget)
    }

    fn touch(&mut self, slots: &mut Slab, _: &Common, at: u32, _: u64) -> bool {
        slots.get_mut(at).set_mark(VISITED);
        false
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.items.renumber(slots, from, to);
        if self.hand == from {
            self.hand = to;
        }
    }

    fn remove(&mut self, slots: &mut Slab, _: &Common, at: u32) {
        if at == self.hand {
            self.advance(slots);
        }
        self.items.unlink(slots, at);
        if self.items.len() == 0 {
            self.hand = NIL;
        }
    }

    fn first(&self, _: usize) -> Option<u32> {
        (self.hand != NIL).then_some(self.hand)
    }

    fn rank(&self, _: usize) -> Rank {
        if self.hand == NIL { Rank::NONE } else { Rank { major: self.round, minor: self.hand_rank } }
    }

    fn len(&self, queue: usize) -> u64 {
        if queue == 0 { self.items.len() } else { 0 }
    }

    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        Chain::after(slots, at).or_else(|| self.items.first()).filter(|next| *next != self.hand)
    }

    fn examine(&mut self, slots: &mut Slab, common: &Common, _: usize, _: &AtomicU64) -> Verdict {
        if self.hand == NIL {
            return Verdict::Empty;
        }
        common.round.fetch_max(self.round, Relaxed);
        if slots.get(self.hand).mark() & VISITED == 0 {
            return Verdict::Victim(self.hand);
        }
        slots.get_mut(self.hand).set_mark(0);
        self.advance(slots);
        Verdict::Spared
    }
}
