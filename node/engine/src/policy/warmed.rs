//! Admits warmed items under the policies that order items by a priority. Nobody has read such an item yet, so it would
//! have the lowest one, and the next item of the same warm-up would evict it.
//!
//! Warmed items therefore wait in a queue behind all of the policy's own items. One joins the policy, with the reads that
//! it has had, once newer items amount to nine tenths of the list. So it gets about as much time as under LRU, and the
//! policy keeps its best tenth, rounded down.

use std::sync::atomic::AtomicU64;

use super::{
    chain::Chain,
    column::Column,
    common::Common,
    order::{Policy, Verdict},
    rank::Rank,
};
use crate::records::Slab;

/// The primary sort key of a waiting item, which exceeds every priority.
const LAST: u64 = u64::MAX - 1;
/// The most items that join the policy in one operation. Two make up for a list that shrinks.
const RELEASES_MAX: usize = 2;

/// A policy with one queue, followed by the warmed items.
#[derive(Debug, Default)]
pub(super) struct WithWarmed<P> {
    policy: P,
    warmed: Chain,
    /// The number of items that have been inserted. It wraps around.
    inserted: u32,
    /// The value of `inserted` when each waiting item was warmed. It is freed with the last of them.
    warmed_at: Column<Option<u32>>,
}

impl<P: Policy> WithWarmed<P> {
    fn unlink(&mut self, slots: &mut Slab, at: u32) {
        self.warmed.unlink(slots, at);
        self.warmed_at.set(at, None);
        if self.warmed.len() == 0 {
            self.warmed_at = Column::default();
        }
    }

    /// Hands the items that have waited long enough to the policy.
    fn release(&mut self, slots: &mut Slab, common: &Common, tick: u64) {
        for _ in 0..RELEASES_MAX {
            let Some(oldest) = self.warmed.first() else { return };
            let newer = self.inserted.wrapping_sub(self.warmed_at.get(oldest).unwrap_or_default());
            if u64::from(newer).max(self.warmed.len()) <= self.len(0) - self.len(0) / 10 {
                return;
            }
            self.unlink(slots, oldest);
            self.policy.insert(slots, common, oldest, tick);
        }
    }
}

impl<P: Policy> Policy for WithWarmed<P> {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        self.policy.insert(slots, common, at, tick);
        self.inserted = self.inserted.wrapping_add(1);
        self.release(slots, common, tick);
    }

    fn warm(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        self.remove(slots, common, at);
        self.warmed.push(slots, at, tick);
        self.warmed_at.set(at, Some(self.inserted));
        self.release(slots, common, tick);
    }

    fn is_warm(&self, _: &Slab, at: u32) -> bool {
        self.warmed_at.get(at).is_some()
    }

    fn awaits_read(&self, slots: &Slab, at: u32) -> bool {
        self.is_warm(slots, at)
    }

    fn seek(&mut self, slots: &Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        self.policy.seek(slots, common, at, tick, budget)
    }

    fn merge(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        self.policy.merge(slots, common, at, tick, budget)
    }

    fn touch(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) -> bool {
        !self.is_warm(slots, at) && self.policy.touch(slots, common, at, tick)
    }

    fn prepare(&mut self, slots: &mut Slab, at: u32) {
        if !self.is_warm(slots, at) {
            self.policy.prepare(slots, at);
        }
    }

    fn renew(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, is_new: bool) -> bool {
        !self.is_warm(slots, at) && self.policy.renew(slots, common, at, tick, is_new)
    }

    fn remove(&mut self, slots: &mut Slab, common: &Common, at: u32) {
        if self.is_warm(slots, at) { self.unlink(slots, at) } else { self.policy.remove(slots, common, at) }
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        if !self.is_warm(slots, from) {
            return self.policy.renumber(slots, from, to);
        }
        self.warmed.renumber(slots, from, to);
        self.warmed_at.set(to, self.warmed_at.get(from));
        self.warmed_at.set(from, None);
    }

    fn shrink(&mut self, slots: usize) {
        self.policy.shrink(slots);
        self.warmed_at.truncate(slots);
    }

    fn first(&self, queue: usize) -> Option<u32> {
        self.policy.first(queue).or_else(|| self.warmed.first())
    }

    fn rank(&self, queue: usize) -> Rank {
        if self.warmed.len() > 0 && self.policy.len(0) == 0 {
            return Rank { major: LAST, minor: self.warmed.head_rank() };
        }
        self.policy.rank(queue)
    }

    fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        if self.is_warm(slots, at) {
            Rank { major: LAST, minor: slots.rank(at) }
        } else {
            self.policy.rank_of(slots, at)
        }
    }

    fn len(&self, queue: usize) -> u64 {
        if queue == 0 { self.policy.len(0) + self.warmed.len() } else { 0 }
    }

    fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        if self.is_warm(slots, at) {
            return Chain::after(slots, at);
        }
        self.policy.after(slots, at).or_else(|| self.warmed.first())
    }

    fn examine(&mut self, slots: &mut Slab, common: &Common, queue: usize, ticks: &AtomicU64) -> Verdict {
        match self.policy.examine(slots, common, queue, ticks) {
            Verdict::Empty => self.warmed.first().map_or(Verdict::Empty, Verdict::Victim),
            verdict => verdict,
        }
    }

    fn evict(&mut self, slots: &Slab, common: &Common, at: u32) {
        if !self.is_warm(slots, at) {
            self.policy.evict(slots, common, at);
        }
    }
}
