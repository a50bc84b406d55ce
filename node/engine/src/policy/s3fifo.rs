//! S3-FIFO (Yang et al., 2023). New items enter a small queue that holds a tenth of all items. An item that is used
//! twice there moves to the main queue; the others are evicted and leave their hash as a ghost. A key that returns
//! while it is a ghost enters the main queue directly. The main queue is a FIFO that gives an item one second chance
//! per use, up to three.
//!
//! The order is exact across the shards of a pool, because both queues are ordered by ticks and the ghosts belong to
//! the pool. Until the first eviction, a full small queue overflows into the main one, as in libCacheSim.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{
    chain::Chain,
    common::Common,
    order::{Policy, Verdict},
};
use crate::records::Slab;

const USES: u8 = 3;
const MAIN: u8 = 1 << 2;
/// Marks a warmed item until it is read.
const UNREAD: u8 = 1 << 3;
/// The number of uses in the small queue that promote an item to the main queue.
const USES_MOVE: u8 = 2;

/// The S3-FIFO eviction policy.
#[derive(Debug, Default)]
pub(super) struct S3Fifo {
    small: Chain,
    main: Chain,
}

/// Chooses the queue to evict from: 0 for the small queue, 1 for the main queue.
pub(super) fn next_queue([small, main, _]: [u64; 3], _: &Common) -> usize {
    let all = small + main;
    usize::from(small == 0 || main > all - all / 10)
}

impl Policy for S3Fifo {
    fn insert(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        let slot = slots.get_mut(at);
        let uses = slot.access_count.min(u32::from(USES)) as u8;
        let is_main = common.ghosts.lock().take(slot.hash) || common.small_is_full();
        slot.set_mark(uses | if is_main { MAIN } else { 0 });
        if is_main {
            self.main.push(slots, at, tick);
            common.main_items.fetch_add(1, Relaxed);
        } else {
            self.small.push(slots, at, tick);
            common.small_items.fetch_add(1, Relaxed);
        }
    }

    fn warm(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64) {
        self.remove(slots, common, at);
        slots.get_mut(at).set_mark(UNREAD | MAIN | USES);
        self.main.push(slots, at, tick);
        common.main_items.fetch_add(1, Relaxed);
    }

    fn is_warm(&self, slots: &Slab, at: u32) -> bool {
        slots.get(at).mark() & !UNREAD == MAIN | USES
    }

    fn awaits_read(&self, slots: &Slab, at: u32) -> bool {
        slots.get(at).mark() & UNREAD != 0
    }

    fn chain(&self, queue: usize) -> Option<&Chain> {
        [&self.small, &self.main].get(queue).copied()
    }

    fn seek(&mut self, slots: &Slab, _: &Common, _: u32, tick: u64, budget: &mut u32) -> bool {
        self.small.seek(slots, tick, budget) && self.main.seek(slots, tick, budget)
    }

    fn merge(&mut self, slots: &mut Slab, common: &Common, at: u32, tick: u64, budget: &mut u32) -> bool {
        let uses = slots.get(at).access_count.min(u32::from(USES)) as u8;
        let (queue, items, mark) = match uses.checked_sub(USES_MOVE) {
            Some(uses_left) => (&mut self.main, &common.main_items, MAIN | uses_left),
            None => (&mut self.small, &common.small_items, uses),
        };
        let is_found = queue.seek(slots, tick, budget);
        if is_found {
            slots.get_mut(at).set_mark(mark);
            queue.push(slots, at, tick);
            items.fetch_add(1, Relaxed);
        }
        is_found
    }

    fn touch(&mut self, slots: &mut Slab, _: &Common, at: u32, _: u64) -> bool {
        let slot = slots.get_mut(at);
        let mark = slot.mark();
        slot.set_mark((mark & MAIN) | ((mark & USES) + 1).min(USES));
        false
    }

    fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        let queue = if slots.get(to).mark() & MAIN == 0 { &mut self.small } else { &mut self.main };
        queue.renumber(slots, from, to);
    }

    fn remove(&mut self, slots: &mut Slab, common: &Common, at: u32) {
        if slots.get(at).mark() & MAIN == 0 {
            self.small.unlink(slots, at);
            common.small_items.fetch_sub(1, Relaxed);
        } else {
            self.main.unlink(slots, at);
            common.main_items.fetch_sub(1, Relaxed);
        }
    }

    fn examine(&mut self, slots: &mut Slab, common: &Common, queue: usize, ticks: &AtomicU64) -> Verdict {
        let Some(at) = self.first(queue) else { return Verdict::Empty };
        let mark = slots.get(at).mark();
        let uses = mark & USES;
        if queue == 0 && uses >= USES_MOVE {
            self.small.unlink(slots, at);
            slots.get_mut(at).set_mark(MAIN);
            self.main.push(slots, at, ticks.fetch_add(1, Relaxed));
            common.small_items.fetch_sub(1, Relaxed);
            common.main_items.fetch_add(1, Relaxed);
            return Verdict::Spared;
        }
        if queue == 1 && uses >= 1 {
            slots.get_mut(at).set_mark(mark - 1);
            self.main.move_back(slots, at, ticks.fetch_add(1, Relaxed));
            return Verdict::Spared;
        }
        Verdict::Victim(at)
    }

    fn evict(&mut self, slots: &Slab, common: &Common, at: u32) {
        common.has_evicted.store(true, Relaxed);
        let slot = slots.get(at);
        if slot.mark() & MAIN == 0 {
            let items = common.small_items.load(Relaxed) + common.main_items.load(Relaxed);
            common.ghosts.lock().add(slot.hash, (items * 9 / 10) as usize);
        }
    }
}
