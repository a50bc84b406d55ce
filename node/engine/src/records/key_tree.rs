//! A B+ tree of slot numbers in the order of their keys (decision 35).
//!
//! ```text
//! root ── groups ── leaves: up to 64 slot numbers each, unsorted
//! ```
//!
//! The tree stores no keys, only the bounds between its leaves. Because a leaf is unsorted, an insertion or a removal
//! reads no other record. Only a split does, and it prefetches them all at once. Insertions are batched, so that their
//! CPU cache misses overlap too.

use super::{
    charge::size_class,
    directory::{Directory, common_length, head},
    prefetch::{prefetch, prefetch_line},
    slab::Slab,
};

/// The most slots in a leaf. A search reads a whole leaf in each shard, however few keys match.
const LEAF_SLOTS_MAX: usize = 64;
/// A leaf's allocation grows and shrinks by this many slots.
const LEAF_GROWTH: usize = 16;
/// The most leaves in a group. Tests use few, so that groups are split and merged too.
const GROUP_LEAVES_MAX: usize = if cfg!(test) { 8 } else { 64 };
/// The number of insertions that are applied together.
const BATCH_SLOTS: usize = 32;

type Leaf = Vec<u32>;
type Group = Directory<Leaf>;

/// The slots of one space in one shard, by their keys as stored.
#[derive(Debug)]
pub(crate) struct KeyTree {
    root: Directory<Group>,
    /// The slots that are not in their leaves yet.
    batch: Vec<u32>,
    bytes: u64,
}

impl KeyTree {
    pub(crate) fn new() -> Self {
        let batch = Vec::with_capacity(BATCH_SLOTS);
        let bytes = group_bytes(&[]) + entry_bytes(&[]) + leaf_bytes(&batch);
        Self { root: Directory::new(Group::new(Leaf::new())), batch, bytes }
    }

    /// Returns the memory that the tree takes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds a slot whose key is not in the tree.
    pub(crate) fn insert(&mut self, slots: &Slab, at: u32) {
        self.batch.push(at);
        if self.batch.len() == BATCH_SLOTS {
            self.flush(slots);
        }
    }

    /// Moves the batch into the leaves. Each stage prefetches the memory for the next.
    pub(crate) fn flush(&mut self, slots: &Slab) {
        let mut batch = std::mem::take(&mut self.batch);
        let key = |at: &u32| slots.get(*at).block().key_bytes();
        let places = &mut [(0, 0); BATCH_SLOTS][..batch.len()];
        batch.iter().for_each(|at| slots.get(*at).prefetch_key());
        for ((group, _), at) in places.iter_mut().zip(&batch) {
            *group = self.root.position(key(at));
            prefetch(self.root.child(*group));
        }
        places.iter().for_each(|(group, _)| self.root.child(*group).prefetch());
        for ((group, place), at) in places.iter_mut().zip(&batch) {
            *place = self.root.child(*group).position(key(at));
            prefetch(self.root.child(*group).child(*place));
        }
        places
            .iter()
            .for_each(|(group, place)| prefetch_line(self.root.child(*group).child(*place).as_ptr_range().end));
        let mut overfull = Vec::new();
        for (&(group, place), at) in places.iter().zip(batch.drain(..)) {
            let leaf = self.root.child_mut(group).child_mut(place);
            if leaf.len() == leaf.capacity() {
                self.bytes -= leaf_bytes(leaf);
                leaf.reserve_exact(LEAF_GROWTH);
                self.bytes += leaf_bytes(leaf);
            }
            leaf.push(at);
            overfull.extend((leaf.len() == LEAF_SLOTS_MAX).then_some(at));
        }
        // The splits come last, because they change the positions.
        overfull.iter().for_each(|at| self.split_leaf(slots, key(at)));
        self.batch = batch;
    }

    /// Removes the slot of a key.
    pub(crate) fn remove(&mut self, key: &[u8], at: u32) {
        if let Some(position) = self.batch.iter().position(|own| *own == at) {
            self.batch.swap_remove(position);
            return;
        }
        let (group, place) = self.locate(key);
        let leaf = self.root.child_mut(group).child_mut(place);
        let position = leaf.iter().position(|own| *own == at).expect("a slot is in the leaf for its key");
        leaf.swap_remove(position);
        if leaf.capacity() - leaf.len() > LEAF_GROWTH * 3 / 2 {
            self.bytes -= leaf_bytes(leaf);
            *leaf = leaf_of(leaf);
            self.bytes += leaf_bytes(leaf);
        }
        if let Some(first) = self.root.child(group).pair_to_merge(place, LEAF_SLOTS_MAX, Leaf::len) {
            self.merge_leaves(group, first);
        }
    }

    /// Returns the slots of the leaf whose interval contains `key`, and the bound of the next leaf. The batch must
    /// have been flushed.
    pub(crate) fn leaf_at(&self, key: &[u8]) -> (&[u32], Option<&[u8]>) {
        let (group, place) = self.locate(key);
        let leaves = self.root.child(group);
        (leaves.child(place), leaves.bound(place + 1).or_else(|| self.root.bound(group + 1)))
    }

    /// Estimates the number of slots in the leaves that may hold keys with a prefix.
    pub(crate) fn slots_about(&self, prefix: &[u8]) -> usize {
        // Keys are stored as UTF-8, in which the byte 0xFF does not occur.
        let ((first_group, first), (last_group, last)) =
            (self.locate(prefix), self.locate(&[prefix, &[0xff]].concat()));
        let between: usize = (first_group..last_group).map(|group| self.root.child(group).len()).sum();
        (between + last + 1 - first) * LEAF_SLOTS_MAX * 2 / 3
    }

    /// Returns the positions of a key's group, and of its leaf in that group.
    fn locate(&self, key: &[u8]) -> (usize, usize) {
        let group = self.root.position(key);
        self.root.child(group).prefetch();
        (group, self.root.child(group).position(key))
    }

    /// Halves the leaf whose interval contains `key`.
    fn split_leaf(&mut self, slots: &Slab, key: &[u8]) {
        let (group, place) = self.locate(key);
        let leaves = self.root.child_mut(group);
        let leaf = leaves.child_mut(place);
        leaf.iter().for_each(|at| slots.prefetch_slot(*at));
        leaf.iter().for_each(|at| slots.get(*at).prefetch_key());
        let mut order: Vec<_> = leaf.iter().map(|at| (0, slots.get(*at).block().key_bytes(), *at)).collect();
        let skipped = order.iter().fold(key.len(), |length, (_, other, _)| common_length(&key[..length], other));
        order.iter_mut().for_each(|(own, key, _)| *own = head(&key[skipped..]));
        let half = leaf.len() / 2;
        let (lower, (_, median, _), _) = order.select_nth_unstable(half);
        let below = lower.iter().max().map_or(&[][..], |(_, key, _)| key);
        // The shortest text that separates the halves.
        let bound: Box<[u8]> = median[..=common_length(below, median)].into();
        leaf.iter_mut().zip(order).for_each(|(own, (.., at))| *own = at);
        let (lower, upper) = (leaf_of(&leaf[..half]), leaf_of(&leaf[half..]));
        self.bytes = self.bytes + leaf_bytes(&lower) + leaf_bytes(&upper) + entry_bytes(&bound) - leaf_bytes(leaf);
        *leaf = lower;
        leaves.insert_after(place, bound, upper);
        if leaves.len() >= GROUP_LEAVES_MAX {
            let (bound, upper) = leaves.split();
            self.bytes += group_bytes(&bound);
            self.root.insert_after(group, bound, upper);
        }
    }

    fn merge_leaves(&mut self, group: usize, first: usize) {
        let leaves = self.root.child_mut(group);
        let (bound, next) = leaves.remove_after(first);
        let leaf = leaves.child_mut(first);
        let merged = leaf_of(&[&leaf[..], &next].concat());
        self.bytes = self.bytes + leaf_bytes(&merged) - leaf_bytes(leaf) - leaf_bytes(&next) - entry_bytes(&bound);
        *leaf = merged;
        // A group with one leaf counts as empty, because that leaf has no neighbour to be merged with.
        if let Some(first) = self.root.pair_to_merge(group, GROUP_LEAVES_MAX, |leaves| leaves.len() - 1) {
            let (bound, next) = self.root.remove_after(first);
            self.bytes -= group_bytes(&bound);
            self.root.child_mut(first).append(next);
        }
    }
}

fn leaf_of(slots: &[u32]) -> Leaf {
    let mut leaf = Leaf::with_capacity((slots.len() + 1).next_multiple_of(LEAF_GROWTH));
    leaf.extend(slots);
    leaf
}

fn leaf_bytes(leaf: &Leaf) -> u64 {
    (leaf.capacity() * size_of::<u32>()) as u64
}

/// Returns the bytes that a leaf takes in its group.
fn entry_bytes(bound: &[u8]) -> u64 {
    Group::ENTRY_BYTES as u64 + size_class(bound.len() as u64)
}

/// Returns the bytes of a group without its leaves. Their common prefix is about as long as the group's bound.
fn group_bytes(bound: &[u8]) -> u64 {
    Directory::<Group>::ENTRY_BYTES as u64 + 2 * size_class(bound.len() as u64)
}
