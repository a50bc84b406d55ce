//! A leaf of a prefix index: a few slot numbers, which only searches put in the order of their keys.
//!
//! A write appends its slot, so it reads no other record. A search sorts the leaf once that unsorted tail is long. Later
//! searches then need only a few keys to rule a prefix out, which is the usual result in all but a few shards.

use super::{
    directory::{common_length, head},
    prefetch::prefetch_line,
    slab::Slab,
};

/// A leaf's allocation grows and shrinks by this many slots.
const GROWTH: usize = 16;
/// The longest unsorted tail that a search reads instead of sorting the leaf.
const UNSORTED_MAX: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Leaf {
    slots: Vec<u32>,
    /// The number of leading slots that are in key order.
    sorted: usize,
}

impl Leaf {
    fn of(slots: &[u32], sorted: usize) -> Self {
        let mut own = Vec::with_capacity((slots.len() + 1).next_multiple_of(GROWTH));
        own.extend(slots);
        Self { slots: own, sorted }
    }

    pub(super) fn slots(&self) -> &[u32] {
        &self.slots
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns the size of the leaf's allocation.
    pub(super) fn bytes(&self) -> u64 {
        (self.slots.capacity() * size_of::<u32>()) as u64
    }

    /// Prefetches the memory that [`Leaf::push`] writes.
    pub(super) fn prefetch_end(&self) {
        prefetch_line(self.slots.as_ptr_range().end);
    }

    pub(super) fn push(&mut self, at: u32) {
        if self.slots.len() == self.slots.capacity() {
            self.slots.reserve_exact(GROWTH);
        }
        self.slots.push(at);
    }

    pub(super) fn remove(&mut self, at: u32) {
        let position = self.slots.iter().position(|own| *own == at).expect("a slot is in the leaf for its key");
        self.slots.remove(position);
        self.sorted -= usize::from(position < self.sorted);
        if self.slots.capacity() - self.slots.len() > GROWTH * 3 / 2 {
            *self = Self::of(&self.slots, self.sorted);
        }
    }

    /// Returns whether any key begins with `prefix`.
    pub(super) fn has_prefix(&mut self, slab: &Slab, prefix: &[u8]) -> bool {
        if self.slots.len() - self.sorted > UNSORTED_MAX {
            self.sort(slab);
        }
        let key = |at: &u32| slab.get(*at).block().key_bytes();
        let (sorted, tail) = self.slots.split_at(self.sorted);
        let first = sorted.get(sorted.partition_point(|at| key(at) < prefix));
        first.into_iter().chain(tail).any(|at| key(at).starts_with(prefix))
    }

    /// Removes the upper half of the keys. Returns it with the shortest text that separates the halves.
    pub(super) fn split(&mut self, slab: &Slab) -> (Box<[u8]>, Self) {
        self.sort(slab);
        let (lower, upper) = self.slots.split_at(self.slots.len() / 2);
        let [below, median] = [lower[lower.len() - 1], upper[0]].map(|at| slab.get(at).block().key_bytes());
        let upper = Self::of(upper, upper.len());
        *self = Self::of(lower, lower.len());
        (median[..=common_length(below, median)].into(), upper)
    }

    /// Adds the slots of the leaf for the following keys.
    pub(super) fn append(&mut self, next: &Self) {
        *self = Self::of(&[self.slots(), next.slots()].concat(), self.sorted);
    }

    /// Sorts a leaf that is not empty. The records are prefetched together, and most comparisons need only eight bytes.
    fn sort(&mut self, slab: &Slab) {
        self.slots.iter().for_each(|at| slab.prefetch_slot(*at));
        self.slots.iter().for_each(|at| slab.get(*at).prefetch_key());
        let mut order: Vec<_> = self.slots.iter().map(|at| (0, slab.get(*at).block().key_bytes(), *at)).collect();
        let first = order[0].1;
        let skipped = order.iter().fold(first.len(), |length, (_, key, _)| common_length(&first[..length], key));
        order.iter_mut().for_each(|(own, key, _)| *own = head(&key[skipped..]));
        order.sort_unstable();
        self.slots.iter_mut().zip(order).for_each(|(own, (.., at))| *own = at);
        self.sorted = self.slots.len();
    }
}
