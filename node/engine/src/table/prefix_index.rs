//! The prefix index of one space in one shard (decision 35).
//!
//! Invariant: the tree has exactly those slots of the space's hash index whose hash is below `unbuilt_from`. That
//! includes replicated, retained, stale and cleared records, which a walk leaves out just as a scan does.

use std::sync::Arc;

use ringhold_model::key::is_escaped_bytes;

use crate::{
    policy::Pool,
    records::{Index, KeyTree, Slab, Slot},
};

/// A space with fewer records in a shard is always scanned, which costs little more than reading a leaf.
pub(crate) const INDEXED_RECORDS_MIN: usize = 256;
/// The buckets that are added to an index per acquisition of the shard's lock.
const BUCKETS_PER_SLICE: usize = 128;

/// A space's slots in key order. A walk creates it, and the maintenance builds, charges and drops it.
#[derive(Debug)]
pub(crate) struct PrefixIndex {
    pub tree: KeyTree,
    /// The hash at which the build continues, or `None` once the index is complete.
    unbuilt_from: Option<u64>,
    /// The number of binary keys. Without any, a search need not look for the escaped form of its prefix.
    escaped_keys: usize,
    /// The monotonic time at which a walk last wanted the index.
    pub wanted_at_ms: u64,
    /// The pool in which `charged` is reserved.
    pub pool: Arc<Pool>,
    /// The bytes that are reserved for the tree.
    pub charged: u64,
}

impl PrefixIndex {
    /// Creates an empty index for the shard that begins at `first_hash`.
    pub(crate) fn new(pool: Arc<Pool>, first_hash: u64) -> Self {
        Self {
            tree: KeyTree::new(),
            unbuilt_from: Some(first_hash),
            escaped_keys: 0,
            wanted_at_ms: 0,
            pool,
            charged: 0,
        }
    }

    pub(crate) fn is_built(&self) -> bool {
        self.unbuilt_from.is_none()
    }

    /// Returns false if it is known without a search that no key begins with this text.
    pub(crate) fn may_have(&self, prefix: &str) -> bool {
        self.escaped_keys > 0 || !is_escaped_bytes(prefix.as_bytes())
    }

    /// Adds a record, unless the build will reach it later.
    #[inline(never)]
    pub(crate) fn insert(&mut self, slots: &Slab, at: u32) {
        let slot = slots.get(at);
        if self.has_reached(slot) {
            self.escaped_keys += usize::from(is_escaped_bytes(slot.block().key_bytes()));
            self.tree.insert(slots, at);
        }
    }

    /// Removes a record that was added with the slot number `at`.
    #[inline(never)]
    pub(crate) fn remove(&mut self, slot: &Slot, at: u32) {
        if self.has_reached(slot) {
            self.escaped_keys -= usize::from(is_escaped_bytes(slot.block().key_bytes()));
            self.tree.remove(slot.block().key_bytes(), at);
        }
    }

    /// Adds the next few records of the space's hash index.
    pub(crate) fn build_slice(&mut self, slots: &Slab, index: &Index) {
        let Some(from) = self.unbuilt_from else { return };
        let (found, next) = index.read_ahead(slots, from, BUCKETS_PER_SLICE);
        self.unbuilt_from = next;
        // The first bucket may have been merged with the one before it since the last slice.
        found.into_iter().filter(|at| slots.get(*at).hash >= from).for_each(|at| self.insert(slots, at));
    }

    fn has_reached(&self, slot: &Slot) -> bool {
        self.unbuilt_from.is_none_or(|from| slot.hash < from)
    }
}
