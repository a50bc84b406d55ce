//! An intrusive treap (Seidel and Aragon, 1996) that sorts slots by the policy's key, then by rank, then by slot
//! number. A treap is a search tree by key and a heap by a random priority, here the item's mixed hash, so its depth is
//! logarithmic for any insertion order.
//!
//! `list_prev` is the left link and `list_next` the right one. An item's key must not change while it is linked.

use super::rank::Rank;
use crate::records::{NIL, Slab};

/// The sort key of items that never expire. Real deadlines have 40 bits, so it is above all of them.
const NEVER: u64 = 1 << 40;

/// Provides the primary sort key of a treap.
pub(super) trait Major {
    /// Returns the key of the item in slot `at`, whether or not it is linked.
    fn of(&self, slots: &Slab, at: u32) -> u64;
}

/// Orders items by the deadlines in their slots.
#[derive(Debug, Default)]
pub(super) struct Deadlines;

impl Major for Deadlines {
    fn of(&self, slots: &Slab, at: u32) -> u64 {
        match slots.get(at).deadline_ms() {
            0 => NEVER,
            deadline => deadline,
        }
    }
}

/// A treap linked through the slots.
#[derive(Debug)]
pub(super) struct Treap<M> {
    pub(super) major: M,
    root: u32,
    /// The first item's rank and slot. They are cached, so that reporting the rank to the pool after every change needs
    /// no slot read.
    first: Option<(Rank, u32)>,
    len: u64,
}

/// The location of a child pointer: the root, or one side of an item.
#[derive(Clone, Copy)]
enum Link {
    Root,
    Left(u32),
    Right(u32),
}

impl<M: Default> Default for Treap<M> {
    fn default() -> Self {
        Self { major: M::default(), root: NIL, first: None, len: 0 }
    }
}

/// Returns an item's heap priority. Higher values are nearer to the root.
fn height(slots: &Slab, at: u32) -> u64 {
    slots.get(at).hash.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl<M: Major> Treap<M> {
    /// Returns an item's rank, whether or not it is linked.
    pub(super) fn rank_of(&self, slots: &Slab, at: u32) -> Rank {
        Rank { major: self.major.of(slots, at), minor: slots.rank(at) }
    }

    /// Returns the full sort key. Ranks are normally distinct, and the slot number breaks any tie.
    fn key(&self, slots: &Slab, at: u32) -> (Rank, u32) {
        (self.rank_of(slots, at), at)
    }

    pub(super) fn insert(&mut self, slots: &mut Slab, at: u32) {
        let (mine, mine_height) = (self.key(slots, at), height(slots, at));
        let (mut link, mut next) = (Link::Root, self.root);
        while next != NIL && height(slots, next) >= mine_height {
            link = if self.key(slots, next) < mine { Link::Right(next) } else { Link::Left(next) };
            next = self.get(slots, link);
        }
        self.set(slots, link, at);
        // The new item has taken the place of the subtree at `next`. Split that subtree: lower keys become the item's
        // left subtree, and higher keys its right one.
        let (mut lower, mut higher) = (Link::Left(at), Link::Right(at));
        while next != NIL {
            if self.key(slots, next) < mine {
                self.set(slots, lower, next);
                lower = Link::Right(next);
                next = self.get(slots, lower);
            } else {
                self.set(slots, higher, next);
                higher = Link::Left(next);
                next = self.get(slots, higher);
            }
        }
        self.set(slots, lower, NIL);
        self.set(slots, higher, NIL);
        self.len += 1;
        if self.first.is_none_or(|first| mine < first) {
            self.first = Some(mine);
        }
    }

    pub(super) fn remove(&mut self, slots: &mut Slab, at: u32) {
        let mine = self.key(slots, at);
        let (mut link, mut next) = (Link::Root, self.root);
        while next != at {
            link = if self.key(slots, next) < mine { Link::Right(next) } else { Link::Left(next) };
            next = self.get(slots, link);
        }
        let (mut left, mut right) = (slots.list_prev(at), slots.list_next(at));
        while left != NIL && right != NIL {
            if height(slots, left) >= height(slots, right) {
                self.set(slots, link, left);
                link = Link::Right(left);
                left = self.get(slots, link);
            } else {
                self.set(slots, link, right);
                link = Link::Left(right);
                right = self.get(slots, link);
            }
        }
        self.set(slots, link, if left == NIL { right } else { left });
        slots.set_list_prev(at, NIL);
        slots.set_list_next(at, NIL);
        self.len -= 1;
        if self.first == Some(mine) {
            self.first = self.leftmost(slots);
        }
    }

    pub(super) fn first(&self) -> Option<u32> {
        self.first.map(|(_, at)| at)
    }

    /// Returns the first item's rank, or `Rank::NONE` if the treap is empty.
    pub(super) fn rank(&self) -> Rank {
        self.first.map_or(Rank::NONE, |(rank, _)| rank)
    }

    /// Returns the successor of `at`.
    pub(super) fn after(&self, slots: &Slab, at: u32) -> Option<u32> {
        let mine = self.key(slots, at);
        let (mut next, mut after) = (self.root, None);
        while next != NIL {
            if self.key(slots, next) > mine {
                after = Some(next);
                next = slots.list_prev(next);
            } else {
                next = slots.list_next(next);
            }
        }
        after
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    fn leftmost(&self, slots: &Slab) -> Option<(Rank, u32)> {
        let (mut next, mut first) = (self.root, None);
        while next != NIL {
            first = Some(next);
            next = slots.list_prev(next);
        }
        first.map(|at| self.key(slots, at))
    }

    fn get(&self, slots: &Slab, link: Link) -> u32 {
        match link {
            Link::Root => self.root,
            Link::Left(of) => slots.list_prev(of),
            Link::Right(of) => slots.list_next(of),
        }
    }

    fn set(&mut self, slots: &mut Slab, link: Link, at: u32) {
        match link {
            Link::Root => self.root = at,
            Link::Left(of) => slots.set_list_prev(of, at),
            Link::Right(of) => slots.set_list_next(of, at),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use ringhold_model::{value::Kind, wire::NewRecord};

    use super::*;
    use crate::records::block::Block;

    fn slots(count: u32) -> Slab {
        let record = NewRecord::new(b"1", Kind::Number);
        let mut slots = Slab::new();
        let mut hash = 7u64;
        for _ in 0..count {
            hash ^= hash << 13;
            hash ^= hash >> 7;
            hash ^= hash << 17;
            slots.insert(hash, Block::build("k", &record, 0).unwrap());
        }
        slots
    }

    /// Returns the height of the subtree at `at`.
    fn depth(slots: &Slab, at: u32) -> u32 {
        if at == NIL {
            return 0;
        }
        1 + depth(slots, slots.list_prev(at)).max(depth(slots, slots.list_next(at)))
    }

    #[test]
    fn it_stays_shallow_when_deadlines_ascend() {
        let mut slots = slots(10_000);
        let mut treap = Treap::<Deadlines>::default();
        for at in 0..10_000 {
            slots.get_mut(at).set_deadline_ms(u64::from(at) + 1);
            treap.insert(&mut slots, at);
        }
        let depth = depth(&slots, treap.root);
        assert!(depth < 50, "{depth}");
    }

    proptest! {
        #[test]
        fn it_does_what_an_ordered_set_does(
            steps in prop::collection::vec((0..64u32, 0..20u64, 0..9u64), 1..400),
        ) {
            let mut slots = slots(64);
            let (mut treap, mut set) = (Treap::<Deadlines>::default(), BTreeSet::new());
            for (at, deadline, rank) in steps {
                let is_there = set.iter().any(|(_, there): &(Rank, u32)| *there == at);
                if is_there {
                    set.remove(&treap.key(&slots, at));
                    treap.remove(&mut slots, at);
                } else {
                    slots.get_mut(at).set_deadline_ms(deadline);
                    slots.set_rank(at, rank);
                    set.insert(treap.key(&slots, at));
                    treap.insert(&mut slots, at);
                }
                let walk = std::iter::successors(treap.first(), |at| treap.after(&slots, *at));
                prop_assert!(walk.eq(set.iter().map(|(_, at)| *at)));
                prop_assert_eq!(treap.len(), set.len() as u64);
                prop_assert_eq!(treap.rank(), set.first().map_or(Rank::NONE, |(rank, _)| *rank));
            }
        }
    }
}
