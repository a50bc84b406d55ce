//! Enforces namespace quotas on one node.
//!
//! A namespace's keys are spread evenly over the ranges. So each node enforces a share of the quota in proportion to
//! the ranges that it leads, without asking other nodes. Unlike a configuration's limits, a quota causes no evictions:
//! a write that would exceed it is refused.
//!
//! Only namespaces with a quota are counted. Under the shards' locks, the counted usage always equals the sum over the
//! ranges that this node leads.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{
    cluster::Quota,
    wire::{Allotted, Fault},
};

use crate::records::Budget;

/// This node's share of a namespace's quota. All spaces of the namespace share it.
#[derive(Debug, Default)]
pub(crate) struct Allowance {
    /// The usage in the ranges that this node leads, and its limits. Room is checked but not reserved, so concurrent
    /// writes in different shards can exceed the limit by one write each.
    pub led: Budget,
    max_value: AtomicU64,
}

impl Allowance {
    /// Returns the allowance for a node that leads `part` of `whole` ranges, reusing `known` if there is one. Returns
    /// `None` if the quota has no limit that nodes enforce.
    pub(crate) fn of(quota: &Quota, known: Option<&Arc<Self>>, (part, whole): (usize, usize)) -> Option<Arc<Self>> {
        if (quota.max_memory, quota.max_items, quota.max_value_size) == (0, 0, 0) {
            return None;
        }
        let allowance = known.cloned().unwrap_or_default();
        let share = |max: u64| match max {
            0 => 0,
            max => (u128::from(max) * part as u128).div_ceil(whole.max(1) as u128).max(1) as u64,
        };
        allowance.led.limit(share(quota.max_items), share(quota.max_memory));
        allowance.max_value.store(quota.max_value_size, Relaxed);
        Some(allowance)
    }

    /// Checks a value's size against the quota, whichever backend stores it.
    pub(crate) fn check_value(&self, bytes: u64) -> Result<(), Fault> {
        match self.max_value.load(Relaxed) {
            max if max != 0 && bytes > max => Err(Fault::ValueTooLarge { bytes, max }),
            _ => Ok(()),
        }
    }

    /// Checks that the namespace may grow by this many items and bytes. A write that does not grow it is always
    /// accepted.
    pub(crate) fn check_room(&self, items: u64, bytes: u64) -> Result<(), Fault> {
        let (items_short, bytes_short) = self.led.short(items, bytes);
        if items > 0 && items_short > 0 {
            return Err(Fault::OverQuota(Allotted::Items));
        }
        if bytes > 0 && bytes_short > 0 {
            return Err(Fault::OverQuota(Allotted::Memory));
        }
        Ok(())
    }
}
