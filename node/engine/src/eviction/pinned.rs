//! Keeps pinned values, which no eviction can free, from filling a node (rule R5).

use ringhold_model::{NamespaceId, config::Backend};

use crate::{
    policy::Pool,
    records::RecordLocation,
    table::{Engine, View},
};

/// The percentage of a memory limit that pinned values may take.
const SHARE_PERCENT: u64 = 50;
/// Up to this percentage, pending values may still be overwritten, and a namespace that pins less than one percent may still
/// write. One namespace's backlog then does not block the others.
const RESERVE_PERCENT: u64 = 60;

impl Engine {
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
