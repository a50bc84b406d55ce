//! Quotas of namespaces, as one node keeps them.
//!
//! A namespace's keys are spread evenly over the ranges. So a node holds it to its part of the quota, by the ranges that it leads, and
//! need not ask others: together they never let more in. Unlike the limits of a configuration a quota makes no room: a write that
//! would pass it is refused.
//!
//! Only namespaces with a quota are counted. Invariant, under the shards' locks: what is counted as led is the sum over the ranges
//! whose primary this node is.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use ringhold_model::{
    cluster::Quota,
    wire::{Allotted, Fault},
};

use crate::records::Budget;

/// What a namespace may hold here, over all backends. Shared by its spaces.
#[derive(Debug, Default)]
pub(crate) struct Allowance {
    /// What it holds in led ranges, and this node's part of the quota. Nothing is reserved here: writes of different shards at one
    /// moment may pass the limit by themselves, once.
    pub led: Budget,
    max_value: AtomicU64,
}

impl Allowance {
    /// The allowance of a namespace with this quota; `None`: it bounds nothing that nodes look after. `part` of `whole` ranges are
    /// led here.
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

    /// Refuses a value that is too large, wherever it is kept.
    pub(crate) fn check_value(&self, bytes: u64) -> Result<(), Fault> {
        match self.max_value.load(Relaxed) {
            max if max != 0 && bytes > max => Err(Fault::ValueTooLarge { bytes, max }),
            _ => Ok(()),
        }
    }

    /// Refuses what would make the namespace larger than it may be. What takes no more than before is always taken.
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
