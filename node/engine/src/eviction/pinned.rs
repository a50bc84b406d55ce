//! Keeps pinned values, which no eviction can free, from filling a node (rule R5).

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    NamespaceId,
    config::{Backend, Strategy},
};

use crate::{
    policy::Pool,
    records::{Block, RecordLocation},
    table::{Engine, Shared, SpaceInfo, View},
};

/// The percentage of a memory limit that pinned values may take.
const SHARE_PERCENT: u64 = 50;
/// Up to this percentage, pending values may still be overwritten, and a namespace that pins less than one percent may still
/// write. One namespace's backlog then does not block the others.
const RESERVE_PERCENT: u64 = 60;
/// The percentage that a replica's unwritten values may take while its disk is stalled. Its primaries do not know about them.
const STALLED_PERCENT: u64 = 10;

impl Shared {
    /// Returns whether this replica should take a record without its value, which it then fetches when its disk works again. That
    /// is safe unless the write may be acknowledged from memory.
    pub(crate) fn declines_value(&self, info: &SpaceInfo, block: &Block) -> bool {
        if !self.local.is_stalled.load(Relaxed) || (info.defers_rows && block.strategy() == Some(Strategy::WriteBehind))
        {
            return false;
        }
        let unwritten = self.local.unwritten().bytes(|_| true);
        let mut limits = info.pool.budget.iter().chain([&self.total]).map(|budget| budget.max_bytes());
        limits.any(|max| unwritten.saturating_mul(100).checked_div(max) >= Some(STALLED_PERCENT))
    }
}

impl Engine {
    /// Records whether a store on this node's disk has stopped taking writes.
    #[doc(hidden)]
    pub fn set_disk_stalled(&self, is_stalled: bool) {
        self.shared.local.is_stalled.store(is_stalled, Relaxed);
    }

    /// Returns whether this node may accept a write whose value stays in memory until a store has it.
    pub fn has_room_to_pin(&self, location: RecordLocation) -> bool {
        let view = self.view.load();
        let Some(pool) = view.space(location.namespace, location.backend).map(|info| &*info.pool) else { return true };
        let is_within = |limit: Option<&Pool>, max: u64| {
            let pinned = self.pinned_within(&view, limit);
            let is_small = || self.pinned_bytes(|(namespace, _)| namespace == location.namespace) < max / 100;
            let has_reserve =
                || is_small() || self.shared.dirty.has(location) || self.shared.local.is_unwritten(location);
            let percent = pinned.saturating_mul(100).checked_div(max).unwrap_or(0);
            percent < SHARE_PERCENT || (percent < RESERVE_PERCENT && has_reserve())
        };
        pool.budget.as_ref().is_none_or(|own| is_within(Some(pool), own.max_bytes()))
            && (!pool.is_in_total || is_within(None, self.shared.total.max_bytes()))
    }

    /// Returns the pinned bytes that count against a pool's own limit or, with `None`, against the node's.
    pub(super) fn pinned_within(&self, view: &View, limit: Option<&Pool>) -> u64 {
        self.pinned_bytes(|(namespace, backend)| {
            let pool = view.space(namespace, backend).map(|info| &*info.pool);
            pool.is_some_and(|pool| limit.map_or(pool.is_in_total, |limit| std::ptr::eq(limit, pool)))
        })
    }

    fn pinned_bytes(&self, is_selected: impl Fn((NamespaceId, Backend)) -> bool) -> u64 {
        let dirty = self.shared.dirty.locations().bytes(&is_selected);
        dirty + self.shared.local.unwritten().bytes(&is_selected)
    }
}
