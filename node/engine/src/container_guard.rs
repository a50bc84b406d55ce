//! Keeps the items in memory and the stubs of external backends within the node's container together.
//!
//! The limits of an external backend bound its storage, and say little about the memory that its stubs take. So the guard
//! counts the stubs themselves. Each side may use the room that the other leaves, and can claim half of it.

use crate::table::{Engine, StubLimits, Stubs};

impl Engine {
    /// Adjusts the limits in force to the memory that the stubs take now.
    pub(crate) fn guard_container(&self) {
        let Some(cap) = self.shared.memory_cap else { return };
        let stubs: Stubs = self.shards.iter().map(|shard| shard.lock().stubs).sum();
        let mut registry = self.registry.lock();
        let view = self.view.load();
        let Some(default) = view.default_space() else { return };
        let room = cap.loadable(default.config.max_memory);
        let for_stubs = room - self.shared.total.bytes().min(room / 2);
        // Far from that bound, the backends keep the limits of their configuration.
        let items_max = (stubs.bytes > for_stubs / 2).then(|| {
            let counts = registry.external_item_counts(&view);
            common_limit(counts, for_stubs / (stubs.bytes / stubs.count.max(1)).max(1))
        });
        registry.limit_for_stubs(&view, &self.shared, StubLimits { bytes: stubs.bytes, items_max });
    }
}

/// Returns the item limit for all pools under which they hold `total` together: the largest pools shrink, or the largest
/// one can take what is free.
fn common_limit(mut counts: Vec<u64>, mut total: u64) -> u64 {
    counts.sort_unstable();
    for (at, &count) in counts.iter().enumerate() {
        let share = total / (counts.len() - at) as u64;
        if count > share || at + 1 == counts.len() {
            return share.max(1);
        }
        total -= count;
    }
    total.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_pools_give_way() {
        for (counts, limit) in
            [(vec![0, 10, 50], 90), (vec![0, 10, 500], 90), (vec![10, 300, 500], 45), (vec![200; 4], 25)]
        {
            assert_eq!(common_limit(counts.clone(), 100), limit, "{counts:?}");
        }
    }
}
