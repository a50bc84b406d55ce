//! W-TinyLFU (Einziger et al., 2017). New items enter a *window*, which is an LRU queue. An item that leaves the window
//! is admitted to the main part only if a sketch says that it was recently used more often than the main part's victim.
//! The main part is a segmented LRU: items are on *probation* until they are used, and then *protected*, up to four
//! fifths of the main part.
//!
//! The window adapts between 1 % and 99 % of the items. Both parts remember equally many of their last victims, and a
//! part grows whenever one of its victims is written again, because that would have been a hit with a little more room.
//! Unlike hill climbing on the hit ratio, this is not misled when the traffic itself changes.
//!
//! The queues are exact across the shards of a pool, and an item's uses are counted in its own shard's sketch. One step
//! is approximate: when the window or the protected segment overflows, the current shard's oldest item leaves it, not
//! the pool's oldest. With one shard the policy is exact.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{
    chain::Chain,
    common::Common,
    departures::Departures,
    order::{Policy, Verdict},
    sketch::Sketch,
};
use crate::records::Slab;

/// The fixed-point scale of the window's share of all items.
const WHOLE: u64 = 100 << 24;
/// The smallest share of the window, and also of the main part.
const SHARE_MIN: u64 = WHOLE / 100;
/// The number of items by which a part grows when one of its recent victims returns.
const STEP_ITEMS: u64 = 3;
/// Each part remembers one victim for about this many items.
const ITEMS_PER_DEPARTURE: usize = 16;
/// The most reads that the sketch counts for an item from another primary. It is low because they may be long past.
const MERGED_READS_MAX: u32 = 3;
const IN_WINDOW: u8 = 0;
const ON_PROBATION: u8 = 1;
const PROTECTED: u8 = 2;

/// The W-TinyLFU eviction policy.
#[derive(Debug, Default)]
pub(super) struct WTinyLfu {
    /// The window, probation and protected queues, in that order. An item's slot stores its queue's index as its mark.
    queues: [Chain; 3],
    sketch: Sketch,
    /// The recent victims of the window and of the main part, in that order.
    departures: [Departures; 2],
}

/// Chooses the queue to evict from: the window if it is full, and otherwise the main part.
pub(super) fn next_queue(items: [u64; 3], common: &Common) -> usize {
    let [window, probation, protected] = items;
    if window >= window_max(items, common) || probation + protected == 0 {
        usize::from(IN_WINDOW)
    } else {
        rival_queue(probation)
    }
}

/// Chooses the main part's queue to evict from: probation unless it is empty.
pub(super) fn rival_queue(probation: u64) -> usize {
    usize::from(if probation > 0 { ON_PROBATION } else { PROTECTED })
}

fn window_max(items: [u64; 3], common: &Common) -> u64 {
    (items.iter().sum::<u64>() * (SHARE_MIN + common.window_growth.load(Relaxed)) / WHOLE).max(1)
}

impl WTinyLfu {
    fn push(&mut self, slots: &mut Slab, common: &Common, at: u32, queue: u8, tick: u64) {
        slots.get_mut(at).set_mark(queue);
        self.queues[usize::from(queue)].push(slots, at, tick);
        common.segments[usize::from(queue)].fetch_add(1, Relaxed);
    }

    fn pop(&mut self, slots: &mut Slab, common: &Common, at: u32) {
        let queue = usize::from(slots.get(at).mark());
        self.queues[queue].unlink(slots, at);
        common.segments[queue].fetch_sub(1, Relaxed);
    }

    /// Moves an item to the protected segment, which then puts its oldest item on probation if it is full.
    fn protect(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        self.pop(slots, common, at);
        self.push(slots, common, at, PROTECTED, tick);
        let [_, probation, protected] = common.segment_items();
        if protected > (probation + protected) * 4 / 5 {
            self.shift(slots, common, PROTECTED, ON_PROBATION, tick);
        }
    }

    /// Grows the part that has recently evicted this hash, if one has.
    fn adapt(&mut self, common: &Common, hash: u64) {
        let [has_left_window, has_left_main] = self.departures.each_mut().map(|part| part.take(hash));
        if has_left_window == has_left_main {
            return;
        }
        let step = STEP_ITEMS * WHOLE / common.segment_items().iter().sum::<u64>().max(1);
        let growth = common.window_growth.load(Relaxed);
        let growth = if has_left_window { growth + step } else { growth.saturating_sub(step) };
        common.window_growth.store(growth.min(WHOLE - 2 * SHARE_MIN), Relaxed);
    }

    /// Moves the shard's oldest item of one queue to another.
    fn shift(&mut self, slots: &mut Slab, common: &Common, from: u8, to: u8, tick: u64) {
        if let Some(at) = self.queues[usize::from(from)].first() {
            self.pop(slots, common, at);
            self.push(slots, common, at, to, tick);
        }
    }
}

impl Policy for WTinyLfu {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        let slot = slots.get(at);
        let queue = if slot.access_count > 0 { ON_PROBATION } else { IN_WINDOW };
        self.sketch.fit(self.queues.iter().map(Chain::len).sum::<u64>() as usize + 1);
        self.sketch.count(slot.hash);
        self.adapt(common, slot.hash);
        self.push(slots, common, at, queue, tick);
        let items = common.segment_items();
        if items[usize::from(IN_WINDOW)] > window_max(items, common) {
            self.shift(slots, common, IN_WINDOW, ON_PROBATION, tick);
        }
    }

    fn warm(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        self.protect(slots, common, at, tick);
    }

    fn is_warm(&self, slots: &Slab, at: u32) -> bool {
        slots.get(at).mark() == PROTECTED
    }

    fn chain(&self, queue: usize) -> Option<&Chain> {
        self.queues.get(queue)
    }

    fn seek(&mut self, slots: &Slab, _: &Common, _: u32, tick: u64, budget: &mut u32) -> bool {
        [IN_WINDOW, ON_PROBATION].into_iter().all(|queue| self.queues[usize::from(queue)].seek(slots, tick, budget))
    }

    fn merge(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        let (hash, reads) = (slots.get(at).hash, slots.get(at).access_count);
        let [_, probation, protected] = common.segment_items();
        let queue = if reads > 0 && protected < (probation + protected) * 4 / 5 { PROTECTED } else { ON_PROBATION };
        let is_found = self.queues[usize::from(queue)].seek(slots, tick, budget);
        if is_found {
            self.sketch.fit(self.queues.iter().map(Chain::len).sum::<u64>() as usize + 1);
            (0..=reads.min(MERGED_READS_MAX)).for_each(|_| self.sketch.count(hash));
            self.push(slots, common, at, queue, tick);
        }
        is_found
    }

    fn touch(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) -> bool {
        let slot = slots.get(at);
        self.sketch.count(slot.hash);
        if slot.mark() != ON_PROBATION {
            self.queues[usize::from(slot.mark())].move_back(slots, at, tick);
            return true;
        }
        self.protect(slots, common, at, tick);
        true
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        self.queues[usize::from(slots.get(to).mark())].renumber(slots, from, to);
    }

    fn shrink(&mut self, slots: usize) {
        self.sketch.shrink(slots);
    }

    fn remove(&mut self, slots: &mut Slab, common: &Common, at: u32) {
        self.pop(slots, common, at);
    }

    fn examine(&mut self, slots: &mut Slab, common: &Common, queue: usize, _: &AtomicU64) -> Verdict {
        let Some(at) = self.first(queue) else { return Verdict::Empty };
        let [_, probation, protected] = common.segment_items();
        if queue == usize::from(IN_WINDOW) && probation + protected > 0 {
            return Verdict::Contends { uses: self.uses(slots, at) };
        }
        Verdict::Victim(at)
    }

    fn evict(&mut self, slots: &Slab, _: &Common, at: u32) {
        let slot = slots.get(at);
        let size = (self.sketch.capacity() / ITEMS_PER_DEPARTURE).max(1);
        self.departures[usize::from(slot.mark() != IN_WINDOW)].add(slot.hash, size);
    }

    fn uses(&self, slots: &Slab, at: u32) -> u64 {
        self.sketch.uses(slots.get(at).hash)
    }

    fn admit(&mut self, slots: &mut Slab, common: &Common, ticks: &AtomicU64) {
        self.shift(slots, common, IN_WINDOW, ON_PROBATION, ticks.fetch_add(1, Relaxed));
    }
}
