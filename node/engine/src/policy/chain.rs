//! The intrusive doubly linked list on which most policies are built.

use super::rank::Rank;
use crate::records::{NIL, Slab};

/// The most items that a request passes to insert one at a past rank.
const NEAR_END: usize = 32;

/// A list linked through the slots, in ascending order of rank.
#[derive(Clone, Debug)]
pub(crate) struct Chain {
    head: u32,
    tail: u32,
    /// The rank of `head`. It is cached, so that reporting it to the pool after every change needs no slot read.
    head_rank: u64,
    /// An upper bound on all ranks, so that appending a higher rank need not read the rank of `tail`.
    highest: u64,
    len: u64,
    /// The item that was last inserted in the middle of the list, where the next search for a position starts. That
    /// search is usually short, because records that move between lists arrive in ascending order of rank.
    finger: u32,
    /// The item at which [`Chain::seek`] has stopped. Unlike `finger`, the requests between two calls leave it in place.
    cursor: u32,
}

impl Default for Chain {
    fn default() -> Self {
        Self { head: NIL, tail: NIL, head_rank: u64::MAX, highest: 0, len: 0, finger: NIL, cursor: NIL }
    }
}

impl Chain {
    /// Inserts an item in rank order, which is normally at the end.
    pub(super) fn push(&mut self, slots: &mut Slab, at: u32, rank: u64) {
        if self.tail != NIL && self.highest > rank && slots.rank(self.tail) > rank {
            return self.put_between(slots, at, rank);
        }
        self.highest = self.highest.max(rank);
        slots.set_rank(at, rank);
        slots.set_list_prev(at, self.tail);
        slots.set_list_next(at, NIL);
        if self.tail == NIL {
            self.head = at;
            self.head_rank = rank;
        } else {
            slots.set_list_next(self.tail, at);
        }
        self.tail = at;
        self.len += 1;
    }

    /// Searches for the position of `rank`, deducting each item that it passes from `budget`. Returns whether it has
    /// arrived, in which case a [`Chain::push`] of that rank takes constant time. Searches for ascending ranks continue
    /// one another, and the two ends of the list are found without any budget.
    pub(super) fn seek(&mut self, slots: &Slab, rank: u64, budget: &mut u32) -> bool {
        if rank < self.head_rank || slots.rank(self.tail) <= rank {
            return true;
        }
        if *budget > 0 && (self.cursor == NIL || slots.rank(self.cursor) > rank) {
            self.cursor = self.head;
        }
        while *budget > 0 {
            let next = slots.list_next(self.cursor);
            if slots.rank(next) > rank {
                self.finger = self.cursor;
                return true;
            }
            self.cursor = next;
            *budget -= 1;
        }
        false
    }

    /// Returns `rank`, raised if necessary so that at most [`NEAR_END`] items have a higher one.
    pub(super) fn near_end(&self, slots: &Slab, rank: u64) -> u64 {
        let linked = |at: u32| (at != NIL).then_some(at);
        let backwards = std::iter::successors(linked(self.tail), |at| linked(slots.list_prev(*at)));
        backwards.map(|at| slots.rank(at)).take_while(|other| *other > rank).nth(NEAR_END).unwrap_or(rank)
    }

    /// Inserts an item before the tail, after all items with the same or a lower rank.
    fn put_between(&mut self, slots: &mut Slab, at: u32, rank: u64) {
        let is_before = |other: u32| slots.rank(other) <= rank;
        let has_finger = self.finger != NIL && is_before(self.finger);
        let mut next = if has_finger { slots.list_next(self.finger) } else { self.head };
        // Search forwards from `next` and backwards from the tail in turn. The position may be near either, because
        // items may have been appended since the last search.
        let mut last = self.tail;
        while is_before(next) {
            let before = slots.list_prev(last);
            if is_before(before) {
                next = last;
                break;
            }
            (next, last) = (slots.list_next(next), before);
        }
        let prev = slots.list_prev(next);
        slots.set_rank(at, rank);
        slots.set_list_prev(at, prev);
        slots.set_list_next(at, next);
        slots.set_list_prev(next, at);
        if prev == NIL {
            self.head = at;
            self.head_rank = rank;
        } else {
            slots.set_list_next(prev, at);
        }
        self.finger = at;
        self.len += 1;
    }

    /// Moves an item to the position of its new rank, normally the end. Does nothing if its current rank is higher.
    /// That can happen because a batch of reads takes its ticks before it locks the shards, so a later access may get
    /// there first.
    pub(super) fn move_back(&mut self, slots: &mut Slab, at: u32, rank: u64) {
        if rank < slots.rank(at) {
            return;
        }
        if at == self.tail {
            self.highest = self.highest.max(rank);
            slots.set_rank(at, rank);
            if at == self.head {
                self.head_rank = rank;
            }
        } else {
            self.unlink(slots, at);
            self.push(slots, at, rank);
        }
    }

    pub(super) fn unlink(&mut self, slots: &mut Slab, at: u32) {
        let (prev, next) = (slots.list_prev(at), slots.list_next(at));
        slots.set_list_prev(at, NIL);
        slots.set_list_next(at, NIL);
        if at == self.finger {
            self.finger = prev;
        }
        if at == self.cursor {
            self.cursor = prev;
        }
        if next == NIL {
            self.tail = prev;
        } else {
            slots.set_list_prev(next, prev);
        }
        if prev == NIL {
            self.head = next;
            self.head_rank = if next == NIL { u64::MAX } else { slots.rank(next) };
        } else {
            slots.set_list_next(prev, next);
        }
        self.len -= 1;
    }

    /// Follows an item that has moved to another slot with its links.
    pub(super) fn renumber(&mut self, slots: &mut Slab, from: u32, to: u32) {
        let (prev, next) = (slots.list_prev(to), slots.list_next(to));
        if prev != NIL {
            slots.set_list_next(prev, to);
        }
        if next != NIL {
            slots.set_list_prev(next, to);
        }
        for at in [&mut self.head, &mut self.tail, &mut self.finger, &mut self.cursor] {
            if *at == from {
                *at = to;
            }
        }
    }

    pub(super) fn first(&self) -> Option<u32> {
        (self.head != NIL).then_some(self.head)
    }

    /// Returns the successor of `at`.
    pub(super) fn after(slots: &Slab, at: u32) -> Option<u32> {
        let next = slots.list_next(at);
        (next != NIL).then_some(next)
    }

    /// Returns the first item's rank, or `u64::MAX` if the list is empty.
    pub(super) fn head_rank(&self) -> u64 {
        self.head_rank
    }

    /// Returns the first item's rank as a [`Rank`], for policies whose only sort key is the tick.
    pub(super) fn rank(&self) -> Rank {
        if self.len == 0 { Rank::NONE } else { Rank { major: 0, minor: self.head_rank } }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::block::Block;

    proptest! {
        /// The list stays sorted when items are inserted with random, sometimes equal ranks, and removed in between.
        #[test]
        fn items_are_in_ascending_order_of_their_ranks(steps in prop::collection::vec((0..60u64, 0..4u8), 0..200)) {
            let (mut slots, mut chain, mut expected) = (Slab::new(), Chain::default(), Vec::<(u64, u32)>::new());
            for (rank, step) in steps {
                if step == 0 && !expected.is_empty() {
                    let (_, at) = expected.remove(rank as usize % expected.len());
                    chain.unlink(&mut slots, at);
                    slots.remove(at);
                } else {
                    let at = slots.insert(rank, Block::any());
                    while step == 1 && !chain.seek(&slots, rank, &mut 2) {}
                    chain.push(&mut slots, at, rank);
                    let place = expected.partition_point(|(other, _)| *other <= rank);
                    expected.insert(place, (rank, at));
                }
                let walked: Vec<_> = std::iter::successors(chain.first(), |at| Chain::after(&slots, *at)).collect();
                prop_assert_eq!(walked, expected.iter().map(|(_, at)| *at).collect::<Vec<_>>());
                prop_assert_eq!((chain.len(), chain.rank()), match expected.first() {
                    None => (0, Rank::NONE),
                    Some((rank, _)) => (expected.len() as u64, Rank { major: 0, minor: *rank }),
                });
            }
        }
    }
}
