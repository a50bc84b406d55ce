//! A list that is linked through the slots, in ascending order of the slots' ranks.

use super::rank::Rank;
use crate::records::{NIL, Slab};

/// A list linked through the slots, in ascending order of rank.
#[derive(Clone, Debug)]
pub(crate) struct Chain {
    head: u32,
    tail: u32,
    /// Rank of `head`, kept here so that publishing it touches no slot.
    head_rank: u64,
    /// No item has a higher rank, so that adding one that has touches only the links of `tail`.
    highest: u64,
    len: u64,
    /// The item that was put between others last. Records that are moved from list to list come in ascending order, so that
    /// the search for the place of one goes on where that for the one before it ended.
    finger: u32,
}

impl Default for Chain {
    fn default() -> Self {
        Self { head: NIL, tail: NIL, head_rank: u64::MAX, highest: 0, len: 0, finger: NIL }
    }
}

impl Chain {
    /// Adds an item, behind all others unless its rank is lower than theirs.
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

    /// Adds an item where its rank belongs, before the tail and behind those with the same rank.
    fn put_between(&mut self, slots: &mut Slab, at: u32, rank: u64) {
        let is_before = |other: u32| slots.rank(other) <= rank;
        let has_finger = self.finger != NIL && is_before(self.finger);
        let mut next = if has_finger { slots.list_next(self.finger) } else { self.head };
        // From both ends in turn: others may have come behind since the last search.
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

    /// Moves an item behind all others, or to where its new rank belongs. One that was used later already stays: a frame of reads has its
    /// ticks before it gets to the last shard.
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

    /// Takes an item out.
    pub(super) fn unlink(&mut self, slots: &mut Slab, at: u32) {
        let (prev, next) = (slots.list_prev(at), slots.list_next(at));
        slots.set_list_prev(at, NIL);
        slots.set_list_next(at, NIL);
        if at == self.finger {
            self.finger = prev;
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

    /// The first item.
    pub(super) fn first(&self) -> Option<u32> {
        (self.head != NIL).then_some(self.head)
    }

    /// The item behind `at`.
    pub(super) fn after(slots: &Slab, at: u32) -> Option<u32> {
        let next = slots.list_next(at);
        (next != NIL).then_some(next)
    }

    /// The first item's rank, which is less than `u64::MAX`, or that.
    pub(super) fn head_rank(&self) -> u64 {
        self.head_rank
    }

    /// The same, for queues that order by it alone.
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
        /// Ranks come in any order, some of them twice, and items leave in between.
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
