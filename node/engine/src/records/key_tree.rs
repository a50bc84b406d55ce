//! A B+ tree of slot numbers in the order of their keys (decision 35).
//!
//! ```text
//! root ── groups ── leaves: up to 64 slot numbers each
//! ```
//!
//! The tree stores no keys, only the bounds between its leaves. Because a leaf need not be sorted, an insertion or a
//! removal reads no other record. Only a split does, and it prefetches them all at once. Insertions are batched, so that
//! their CPU cache misses overlap too.

use super::{charge::size_class, directory::Directory, key_leaf::Leaf, prefetch::prefetch, slab::Slab};

/// The most slots in a leaf. A search reads a whole leaf in each shard that has a match.
const LEAF_SLOTS_MAX: usize = 64;
/// The most leaves in a group. Tests use few, so that groups are split and merged too.
const GROUP_LEAVES_MAX: usize = if cfg!(test) { 8 } else { 64 };
/// The number of insertions that are applied together.
const BATCH_SLOTS: usize = 32;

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
        let bytes = group_bytes(&[]) + entry_bytes(&[]) + size_of::<[u32; BATCH_SLOTS]>() as u64;
        Self { root: Directory::new(Group::new(Leaf::default())), batch, bytes }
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
        if self.batch.is_empty() {
            return;
        }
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
        places.iter().for_each(|(group, place)| self.root.child(*group).child(*place).prefetch_end());
        let mut overfull = Vec::new();
        for (&(group, place), at) in places.iter().zip(batch.drain(..)) {
            let leaf = self.root.child_mut(group).child_mut(place);
            self.bytes -= leaf.bytes();
            leaf.push(at);
            self.bytes += leaf.bytes();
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
        self.bytes -= leaf.bytes();
        leaf.remove(at);
        self.bytes += leaf.bytes();
        if let Some(first) = self.root.child(group).pair_to_merge(place, LEAF_SLOTS_MAX, Leaf::len) {
            self.merge_leaves(group, first);
        }
    }

    /// Returns the slots of the leaf whose interval contains `key`, and the bound of the next leaf. The batch must
    /// have been flushed.
    pub(crate) fn leaf_at(&self, key: &[u8]) -> (&[u32], Option<&[u8]>) {
        let (group, place) = self.locate(key);
        (self.root.child(group).child(place).slots(), self.next_bound(group, place))
    }

    /// Returns false if no key begins with `prefix`. It reads at most one leaf, so true is not certain.
    pub(crate) fn may_have_prefix(&mut self, slots: &Slab, prefix: &[u8]) -> bool {
        self.flush(slots);
        let (group, place) = self.locate(prefix);
        self.next_bound(group, place).is_some_and(|bound| bound.starts_with(prefix))
            || self.root.child_mut(group).child_mut(place).has_prefix(slots, prefix)
    }

    /// Returns the bound of the leaf that follows the one at these positions.
    fn next_bound(&self, group: usize, place: usize) -> Option<&[u8]> {
        self.root.child(group).bound(place + 1).or_else(|| self.root.bound(group + 1))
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
        self.bytes -= leaf.bytes();
        let (bound, upper) = leaf.split(slots);
        self.bytes += leaf.bytes() + upper.bytes() + entry_bytes(&bound);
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
        self.bytes -= leaf.bytes() + next.bytes() + entry_bytes(&bound);
        leaf.append(&next);
        self.bytes += leaf.bytes();
        // A group with one leaf counts as empty, because that leaf has no neighbour to be merged with.
        if let Some(first) = self.root.pair_to_merge(group, GROUP_LEAVES_MAX, |leaves| leaves.len() - 1) {
            let (bound, next) = self.root.remove_after(first);
            self.bytes -= group_bytes(&bound);
            self.root.child_mut(first).append(next);
        }
    }
}

/// Returns the bytes that a leaf takes in its group.
fn entry_bytes(bound: &[u8]) -> u64 {
    Group::ENTRY_BYTES as u64 + size_class(bound.len() as u64)
}

/// Returns the bytes of a group without its leaves. Their common prefix is about as long as the group's bound.
fn group_bytes(bound: &[u8]) -> u64 {
    Directory::<Group>::ENTRY_BYTES as u64 + 2 * size_class(bound.len() as u64)
}
