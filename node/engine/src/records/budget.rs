//! Enforces the limits on items and bytes. A write reserves its room by compare-and-swap *before* its item is inserted,
//! and room is released only *after* an item is removed, so a limit is never exceeded, even briefly.
//!
//! `node/engine/tests/loom.rs` includes this file and checks all interleavings.

use super::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts items and bytes, and refuses to reserve room beyond the limits. Every thread writes it. The atomics are
/// relaxed, because each counter enforces its limit on its own and the shard locks publish the items.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    max_items: AtomicU64,
    max_bytes: AtomicU64,
    items: AtomicU64,
    bytes: AtomicU64,
}

/// The part of the limits that a write leaves free for replicated records, since a replica cannot evict on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Margin {
    /// The write may use the whole limit.
    None,
    /// The write leaves 2 % of the limit free.
    Replicas,
}

impl Margin {
    /// Returns the usable part of the limit `max`.
    pub(crate) const fn of(self, max: u64) -> u64 {
        match self {
            Self::None => max,
            Self::Replicas => max - max / 50,
        }
    }
}

impl Budget {
    /// Sets the limits; 0 means unlimited. They apply at once to new attempts to reserve room, and any existing excess
    /// is evicted gradually.
    pub(crate) fn limit(&self, max_items: u64, max_bytes: u64) {
        self.max_items.store(max_items, Relaxed);
        self.max_bytes.store(max_bytes, Relaxed);
    }

    /// The item limit, or 0 for none.
    pub(crate) fn max_items(&self) -> u64 {
        self.max_items.load(Relaxed)
    }

    /// The byte limit, or 0 for none.
    pub(crate) fn max_bytes(&self) -> u64 {
        self.max_bytes.load(Relaxed)
    }

    pub(crate) fn items(&self) -> u64 {
        self.items.load(Relaxed)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Reserves room for both items and bytes, or returns false and reserves nothing.
    pub(crate) fn reserve(&self, items: u64, bytes: u64, margin: Margin) -> bool {
        if !add(&self.items, items, margin.of(self.max_items())) {
            return false;
        }
        if !add(&self.bytes, bytes, margin.of(self.max_bytes())) {
            self.items.fetch_sub(items, Relaxed);
            return false;
        }
        true
    }

    /// Returns by how many items and bytes the limits would be exceeded if these were added.
    pub(crate) fn short(&self, items: u64, bytes: u64) -> (u64, u64) {
        let short = |max: u64, used: u64, more: u64| if max == 0 { 0 } else { (used + more).saturating_sub(max) };
        (short(self.max_items(), self.items(), items), short(self.max_bytes(), self.bytes(), bytes))
    }

    /// Releases reserved room.
    pub(crate) fn release(&self, items: u64, bytes: u64) {
        self.bytes.fetch_sub(bytes, Relaxed);
        self.items.fetch_sub(items, Relaxed);
    }

    /// Counts records that already exist, without checking the limits.
    pub(crate) fn admit(&self, items: u64, bytes: u64) {
        self.items.fetch_add(items, Relaxed);
        self.bytes.fetch_add(bytes, Relaxed);
    }

    /// Whether a larger fraction of the item limit is in use than of the byte limit.
    pub(crate) fn is_bound_by_items(&self) -> bool {
        let (items, bytes) = (u128::from(self.max_items()), u128::from(self.max_bytes()));
        items != 0 && (bytes == 0 || u128::from(self.items()) * bytes >= u128::from(self.bytes()) * items)
    }

    /// Whether usage exceeds a limit, which happens after the limit is lowered.
    pub(crate) fn is_over(&self) -> bool {
        self.short(0, 0) != (0, 0)
    }
}

fn add(counter: &AtomicU64, amount: u64, max: u64) -> bool {
    // A write that needs no additional room is allowed even if usage is already over the limit.
    if amount == 0 {
        return true;
    }
    if max == 0 {
        counter.fetch_add(amount, Relaxed);
        return true;
    }
    let room = |value: u64| value.checked_add(amount).filter(|sum| *sum <= max);
    counter.fetch_update(Relaxed, Relaxed, room).is_ok()
}
