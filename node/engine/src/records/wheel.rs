//! A hierarchical timing wheel that finds expired items, to the millisecond, at a cost that does not depend on how many
//! items have a TTL.
//!
//! Seven levels of 64 lists cover the 40 bits of a deadline. An item is at the level of the highest bit in which its
//! deadline differs from the wheel's time, and moves down as its deadline approaches (Varghese and Lauck, 1987, scheme
//! 6). Deadlines use the monotonic clock, so a step of the wall clock neither expires items nor revives them.
//!
//! Lists are linked through the slots. The `wheel_prev` of a list's first slot identifies the list, as `FLAG | list`.

use super::slab::{NIL, Slab};

const LEVELS: usize = 7;
const LEVEL_BITS: u32 = 6;
const LISTS: usize = 1 << LEVEL_BITS;
const FLAG: u32 = 1 << 23;
/// The latest deadline that a slot can store: 34 years of the monotonic clock.
pub(crate) const DEADLINE_MAX: u64 = (1 << 40) - 1;

/// Clamps a deadline to the range that a slot can store. Zero is excluded because it means no deadline.
pub(crate) fn clamped(deadline_ms: u64) -> u64 {
    deadline_ms.clamp(1, DEADLINE_MAX)
}

/// The expiry wheel of one shard.
#[derive(Debug)]
pub(crate) struct Wheel {
    /// The time up to which the wheel has advanced. An item with an earlier deadline that has not been popped yet is
    /// filed under this time instead.
    elapsed: u64,
    occupied: [u64; LEVELS],
    heads: Box<[u32; LEVELS * LISTS]>,
}

impl Wheel {
    pub(crate) fn new() -> Self {
        Self { elapsed: 0, occupied: [0; LEVELS], heads: Box::new([NIL; LEVELS * LISTS]) }
    }

    /// Sets the deadline of a slot that is not in the wheel and links it.
    pub(crate) fn insert(&mut self, slots: &mut Slab, at: u32, deadline_ms: u64) {
        let deadline = clamped(deadline_ms);
        slots.get_mut(at).set_deadline_ms(deadline);
        self.link(slots, at, deadline);
    }

    /// Unlinks a slot and clears its deadline. Does nothing if it is not in the wheel.
    pub(crate) fn remove(&mut self, slots: &mut Slab, at: u32) {
        if slots.wheel_prev(at) != NIL {
            self.unlink(slots, at);
            slots.get_mut(at).set_deadline_ms(0);
        }
    }

    /// Unlinks a slot but keeps its deadline. Does nothing if it is not in the wheel.
    pub(crate) fn suspend(&mut self, slots: &mut Slab, at: u32) {
        if slots.wheel_prev(at) != NIL {
            self.unlink(slots, at);
        }
    }

    /// Points the neighbours of an item that has moved to the slot `to` at that slot.
    pub(crate) fn renumber(&mut self, slots: &mut Slab, to: u32) {
        let (prev, next) = (slots.wheel_prev(to), slots.wheel_next(to));
        match prev {
            NIL => return,
            _ if prev & FLAG == 0 => slots.set_wheel_next(prev, to),
            _ => self.heads[(prev & !FLAG) as usize] = to,
        }
        if next != NIL {
            slots.set_wheel_prev(next, to);
        }
    }

    /// Relinks a popped slot so that it is popped again at `until_ms`. Its deadline is unchanged.
    pub(crate) fn defer(&mut self, slots: &mut Slab, at: u32, until_ms: u64) {
        self.link(slots, at, clamped(until_ms));
    }

    /// Unlinks and returns an expired slot, which keeps its deadline. Each slot that is examined is deducted from
    /// `budget`. If it returns `None` and `budget` is still above zero, nothing has expired.
    pub(crate) fn pop_due(&mut self, slots: &mut Slab, now_ms: u64, budget: &mut u32) -> Option<u32> {
        while *budget > 0 {
            let Some((list, start)) = self.first().filter(|(_, start)| *start <= now_ms) else {
                self.elapsed = self.elapsed.max(now_ms.min(DEADLINE_MAX));
                return None;
            };
            *budget -= 1;
            self.elapsed = self.elapsed.max(start);
            let at = self.heads[list];
            self.unlink(slots, at);
            let deadline = slots.get(at).deadline_ms();
            if deadline <= now_ms {
                return Some(at);
            }
            self.link(slots, at, deadline);
        }
        None
    }

    /// Returns a lower bound on the next deadline, or `None` if the wheel is empty.
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.first().map(|(_, start)| start)
    }

    /// Returns the non-empty list that starts earliest, and its start time.
    fn first(&self) -> Option<(usize, u64)> {
        let mut first = None::<(usize, u64)>;
        for level in 0..LEVELS {
            let occupied = self.occupied[level];
            if occupied == 0 {
                continue;
            }
            let shift = LEVEL_BITS * level as u32;
            let here = (self.elapsed >> shift) as u32 % LISTS as u32;
            let list = (occupied.rotate_right(here).trailing_zeros() + here) % LISTS as u32;
            let base = (self.elapsed >> (shift + LEVEL_BITS)) << (shift + LEVEL_BITS);
            let start = base | (u64::from(list) << shift);
            if first.is_none_or(|(_, earliest)| start < earliest) {
                first = Some((level * LISTS + list as usize, start));
            }
        }
        first
    }

    fn link(&mut self, slots: &mut Slab, at: u32, deadline: u64) {
        let when = deadline.max(self.elapsed);
        let level = ((self.elapsed ^ when) | 1).ilog2() / LEVEL_BITS;
        let place = (when >> (LEVEL_BITS * level)) as usize % LISTS;
        let list = level as usize * LISTS + place;
        let next = std::mem::replace(&mut self.heads[list], at);
        self.occupied[level as usize] |= 1 << place;
        if next != NIL {
            slots.set_wheel_prev(next, at);
        }
        slots.set_wheel_prev(at, FLAG | list as u32);
        slots.set_wheel_next(at, next);
    }

    fn unlink(&mut self, slots: &mut Slab, at: u32) {
        let (prev, next) = (slots.wheel_prev(at), slots.wheel_next(at));
        slots.set_wheel_prev(at, NIL);
        slots.set_wheel_next(at, NIL);
        if next != NIL {
            slots.set_wheel_prev(next, prev);
        }
        if prev & FLAG == 0 {
            slots.set_wheel_next(prev, next);
            return;
        }
        let list = (prev & !FLAG) as usize;
        self.heads[list] = next;
        if next == NIL {
            self.occupied[list / LISTS] &= !(1 << (list % LISTS));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{super::block::Block, *};

    fn delay() -> impl Strategy<Value = u64> {
        prop_oneof![0..5u64, 0..100u64, 0..5_000u64, 0..10_000_000u64, 0..20_000_000_000u64]
    }

    proptest! {
        #[test]
        fn exactly_the_due_items_come_out_whatever_the_steps(
            steps in prop::collection::vec((delay(), delay(), any::<bool>(), 1..20u32), 1..200),
        ) {
            let (mut wheel, mut slots) = (Wheel::new(), Slab::new());
            let (mut now, mut waiting) = (0u64, std::collections::BTreeMap::<u32, u64>::new());
            for (delay, advance, cancel, mut budget) in steps {
                let at = slots.insert(0, Block::any());
                wheel.insert(&mut slots, at, now + delay);
                waiting.insert(at, (now + delay).max(1));
                if cancel && let Some((&at, _)) = waiting.iter().nth(waiting.len() / 2) {
                    waiting.remove(&at);
                    wheel.remove(&mut slots, at);
                    slots.remove(at);
                }
                now += advance / 8;
                while let Some(at) = wheel.pop_due(&mut slots, now, &mut budget) {
                    prop_assert!(waiting.remove(&at).is_some_and(|deadline| deadline <= now));
                    slots.remove(at);
                }
                if budget > 0 {
                    prop_assert!(waiting.values().all(|deadline| *deadline > now));
                }
                let earliest = waiting.values().min();
                prop_assert!(wheel.next_due_ms().is_none() == earliest.is_none());
                if let (Some(bound), Some(&earliest)) = (wheel.next_due_ms(), earliest) {
                    prop_assert!(bound <= earliest.max(now));
                }
            }
        }
    }
}
