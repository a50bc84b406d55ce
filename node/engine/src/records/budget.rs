//! Enforces the limits on items and bytes. A write reserves its room by compare-and-swap *before* its item is inserted,
//! and room is released only *after* an item is removed, so a limit is never exceeded, even briefly.
//!
//! Usage can still be above a limit, mainly after that limit is lowered. The excess is evicted in the background.
//! Meanwhile a *ceiling* stands in for the limit, so that a write needs room only for itself. The ceiling starts at the
//! usage and follows it down, and it has no effect once the usage is within the limit.
//!
//! `node/engine/tests/loom.rs` includes this file and checks all interleavings.

use super::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts items and bytes, and refuses to reserve room beyond the limits. Every thread writes it. The atomics are
/// relaxed, because each counter enforces its limit on its own and the shard locks publish the items.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    items: Counter,
    bytes: Counter,
}

/// The usage and the limit of either items or bytes.
#[derive(Debug, Default)]
struct Counter {
    used: AtomicU64,
    /// The limit, or 0 for none.
    max: AtomicU64,
    /// The bound on `used` while that is above `max`.
    ceiling: AtomicU64,
    /// The number of releases of more than was in use.
    underflows: AtomicU64,
}

/// The part of the limits that a write leaves free for replicated records, since a replica cannot evict on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Margin {
    /// The write may use the whole limit, or the ceiling while the limit is exceeded.
    None,
    /// The write may use the whole limit, but not the room below a ceiling.
    Excess,
    /// The write leaves 2 % of the limit free.
    Replicas,
    /// The write may exceed the limit.
    Overdraft,
}

impl Margin {
    /// Returns the usable part of the limit `max`.
    pub(crate) const fn of(self, max: u64) -> u64 {
        match self {
            Self::None | Self::Excess | Self::Overdraft => max,
            Self::Replicas => max - max / 50,
        }
    }
}

impl Budget {
    /// Sets the limits; 0 means unlimited. Usage that is above a new limit cannot grow any further.
    pub(crate) fn limit(&self, max_items: u64, max_bytes: u64) {
        self.items.limit(max_items);
        self.bytes.limit(max_bytes);
    }

    /// The item limit, or 0 for none.
    pub(crate) fn max_items(&self) -> u64 {
        self.items.max.load(Relaxed)
    }

    /// The byte limit, or 0 for none.
    pub(crate) fn max_bytes(&self) -> u64 {
        self.bytes.max.load(Relaxed)
    }

    pub(crate) fn items(&self) -> u64 {
        self.items.used.load(Relaxed)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.used.load(Relaxed)
    }

    /// Reserves room for both items and bytes, or returns false and reserves nothing.
    pub(crate) fn reserve(&self, items: u64, bytes: u64, margin: Margin) -> bool {
        if !self.items.reserve(items, margin) {
            return false;
        }
        if !self.bytes.reserve(bytes, margin) {
            self.items.release(items);
            return false;
        }
        true
    }

    /// Returns by how many items and bytes the limits would be exceeded if these were added.
    pub(crate) fn short(&self, items: u64, bytes: u64) -> (u64, u64) {
        let short = |max: u64, used: u64, more: u64| if max == 0 { 0 } else { (used + more).saturating_sub(max) };
        (short(self.max_items(), self.items(), items), short(self.max_bytes(), self.bytes(), bytes))
    }

    /// Returns the items and bytes that can be reserved now, without a margin.
    pub(crate) fn free(&self) -> (u64, u64) {
        (self.items.free(), self.bytes.free())
    }

    /// Returns the items and bytes that must be freed before these can be reserved. Unlike [`Budget::short`], it leaves
    /// out an existing excess.
    pub(crate) fn lacking(&self, items: u64, bytes: u64) -> (u64, u64) {
        (items.saturating_sub(self.items.free()), bytes.saturating_sub(self.bytes.free()))
    }

    /// Moves the ceilings halfway down to the usage. The other half stays free for replicated records.
    pub(crate) fn lower_ceilings(&self) {
        for Counter { used, ceiling, .. } in [&self.items, &self.bytes] {
            let _ = ceiling.try_update(Relaxed, Relaxed, |ceiling| Some(ceiling.midpoint(used.load(Relaxed))));
        }
    }

    /// Releases reserved room.
    pub(crate) fn release(&self, items: u64, bytes: u64) {
        self.bytes.release(bytes);
        self.items.release(items);
    }

    /// Returns how often more room was released than was in use. Each time is a bug.
    pub(crate) fn underflows(&self) -> u64 {
        self.items.underflows.load(Relaxed) + self.bytes.underflows.load(Relaxed)
    }

    /// Counts records that already exist, without checking the limits.
    pub(crate) fn admit(&self, items: u64, bytes: u64) {
        self.items.admit(items);
        self.bytes.admit(bytes);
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

impl Counter {
    fn limit(&self, max: u64) {
        if self.max.swap(max, Relaxed) != max {
            self.ceiling.store(self.used.load(Relaxed), Relaxed);
        }
    }

    fn reserve(&self, amount: u64, margin: Margin) -> bool {
        // A write that needs no additional room is allowed even if usage is already over the limit.
        if amount == 0 {
            return true;
        }
        let max = margin.of(self.max.load(Relaxed));
        if max == 0 {
            self.used.fetch_add(amount, Relaxed);
            return true;
        }
        if margin == Margin::Overdraft {
            self.admit(amount);
            return true;
        }
        let room = |used: u64| {
            let fits = |sum: &u64| *sum <= max || (margin == Margin::None && *sum <= self.bound(used, max));
            used.checked_add(amount).filter(fits)
        };
        self.used.try_update(Relaxed, Relaxed, room).is_ok()
    }

    /// Stops at zero. A counter that wrapped around would make the node evict everything and refuse all writes.
    fn release(&self, amount: u64) {
        let lower = |used: u64| Some(used.saturating_sub(amount));
        if amount > 0 && self.used.try_update(Relaxed, Relaxed, lower).is_ok_and(|used| used < amount) {
            self.underflows.fetch_add(1, Relaxed);
        }
    }

    fn admit(&self, amount: u64) {
        let (used, max) = (self.used.fetch_add(amount, Relaxed) + amount, self.max.load(Relaxed));
        if amount > 0 && max != 0 && used > max {
            self.ceiling.store(used, Relaxed);
        }
    }

    fn free(&self) -> u64 {
        let (used, max) = (self.used.load(Relaxed), self.max.load(Relaxed));
        if max == 0 { u64::MAX } else { self.bound(used, max).saturating_sub(used) }
    }

    /// Returns the bound that is in force at this usage.
    fn bound(&self, used: u64, max: u64) -> u64 {
        if used > max { self.ceiling.load(Relaxed) } else { max }
    }
}
