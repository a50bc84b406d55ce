//! Keeps pinned values, which no eviction can free, from filling a node (rule R5).

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    NamespaceId,
    config::{Backend, Strategy},
};

use crate::{
    policy::Pool,
    records::{Block, Budget, RecordLocation},
    table::{Engine, Shared, SpaceInfo, View},
};

/// The percentage of a memory limit that pinned values may take.
const SHARE_PERCENT: u64 = 50;
/// Up to this percentage, pending values may still be overwritten, and a namespace that pins less than one percent may still
/// write. One namespace's backlog then does not block the others.
const RESERVE_PERCENT: u64 = 60;
/// The corresponding percentages of an item limit. They are higher, because a lack of items removes no stored item.
const ITEMS_SHARE_PERCENT: u64 = 90;
const ITEMS_RESERVE_PERCENT: u64 = 95;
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
    pub fn set_disk_stalled(&self, is_stalled: bool) {
        self.shared.local.is_stalled.store(is_stalled, Relaxed);
    }

    /// Returns whether this node may accept a write whose value stays in memory until a store has it.
    pub fn has_room_to_pin(&self, location: RecordLocation) -> bool {
        let view = self.view.load();
        let Some(pool) = view.space(location.namespace, location.backend).map(|info| &*info.pool) else { return true };
        let is_own = |(namespace, _)| namespace == location.namespace;
        let is_pinned = || self.shared.dirty.has(location) || self.shared.local.is_unwritten(location);
        let is_within = |limit: Option<&Pool>, budget: &Budget| {
            let (bytes, items) =
                (self.pinned_within(&view, limit), self.shared.dirty.locations().count(counts_against(&view, limit)));
            let (max_bytes, max_items) = (budget.max_bytes(), budget.max_items());
            let percent = |part: u64, max| part.saturating_mul(100).checked_div(max).unwrap_or(0);
            let has_bytes = match percent(bytes, max_bytes) {
                ..SHARE_PERCENT => true,
                SHARE_PERCENT..RESERVE_PERCENT => is_pinned() || percent(self.pinned_bytes(is_own), max_bytes) == 0,
                _ => false,
            };
            has_bytes
                && match percent(items, max_items) {
                    ..ITEMS_SHARE_PERCENT => true,
                    _ if is_pinned() => true,
                    share => {
                        share < ITEMS_RESERVE_PERCENT
                            && percent(self.shared.dirty.locations().count(is_own), max_items) == 0
                    }
                }
        };
        pool.budget.as_ref().is_none_or(|own| is_within(Some(pool), own))
            && (!pool.is_in_total || is_within(None, &self.shared.total))
    }

    /// Returns the pinned bytes that count against a pool's own limit or, with `None`, against the node's.
    pub(super) fn pinned_within(&self, view: &View, limit: Option<&Pool>) -> u64 {
        let overwriting = limit.map_or(&self.shared.overwriting, |pool| &pool.overwriting);
        self.pinned_bytes(counts_against(view, limit)) + overwriting.bytes()
    }

    fn pinned_bytes(&self, is_selected: impl Fn((NamespaceId, Backend)) -> bool) -> u64 {
        let dirty = self.shared.dirty.locations().bytes(&is_selected);
        dirty + self.shared.local.unwritten().bytes(&is_selected)
    }
}

/// Returns a filter for the spaces that count against a pool's own limit or, with `None`, against the node's.
fn counts_against(view: &View, limit: Option<&Pool>) -> impl Fn((NamespaceId, Backend)) -> bool {
    move |(namespace, backend)| {
        let pool = view.space(namespace, backend).map(|info| &*info.pool);
        pool.is_some_and(|pool| limit.map_or(pool.is_in_total, |limit| std::ptr::eq(limit, pool)))
    }
}
