//! Counts the evictions during a bulk write. If more items are sent than fit, the first ones are evicted again, and the
//! response should report that.

use std::collections::{BTreeMap, btree_map::Entry};

use futures_util::future::join_all;
use ringhold_model::{
    NamespaceId, NodeId,
    config::Backend,
    wire::{AnalyticsReply, AnalyticsRequest, EvictionCauses, Method, decode},
};
use ringhold_rpc::Deadline;

use crate::cache::Cache;

/// A summary of the evictions during a bulk write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evicted {
    /// The number of evicted items.
    pub count: u64,
    /// The name of the limit that caused most of the evictions.
    pub by: &'static str,
    /// The configured value of that limit, if it has one.
    pub limit: Option<u64>,
}

/// The nodes' eviction counters from before the first item was stored.
#[derive(Debug, Default)]
pub struct Evictions {
    before: BTreeMap<Backend, BTreeMap<NodeId, EvictionCauses>>,
}

impl Evictions {
    /// Records the current eviction counters for a space's backend, unless they are already recorded.
    pub async fn note(&mut self, cache: &Cache, space: (NamespaceId, Backend), deadline: Deadline) {
        if let Entry::Vacant(free) = self.before.entry(space.1) {
            free.insert(counted(cache, space, deadline).await);
        }
    }

    /// Returns the evictions since the counters were recorded, on the nodes that respond. This includes evictions that
    /// other writers caused.
    pub async fn since(&self, cache: &Cache, namespace: NamespaceId, deadline: Deadline) -> Option<Evicted> {
        let mut evicted: Option<Evicted> = None;
        for (&backend, before) in &self.before {
            let mut causes = EvictionCauses::default();
            for (node, now) in counted(cache, (namespace, backend), deadline).await {
                let Some(then) = before.get(&node) else { continue };
                causes.max_items += now.max_items.saturating_sub(then.max_items);
                causes.max_memory += now.max_memory.saturating_sub(then.max_memory);
                causes.room_for_copies += now.room_for_copies.saturating_sub(then.room_for_copies);
            }
            let view = cache.dispatcher.view.load();
            let (config, _) = view.state.config_of(namespace, backend);
            let found = by_cause(causes, config.max_items, config.max_memory);
            evicted = match (evicted, found) {
                (Some(one), Some(other)) => Some(one.and(other)),
                (one, other) => one.or(other),
            };
        }
        evicted
    }
}

impl Evicted {
    /// Merges the evictions of two backends, keeping the cause of the larger count.
    pub fn and(self, other: Self) -> Self {
        let most = if self.count < other.count { other } else { self };
        Self { count: self.count + other.count, ..most }
    }
}

/// Sums all evictions, and attributes them to the most frequent cause.
fn by_cause(causes: EvictionCauses, items_max: u64, bytes_max: u64) -> Option<Evicted> {
    let count = causes.max_items + causes.max_memory + causes.room_for_copies;
    let (most, by, limit) = [
        (causes.room_for_copies, "room_for_copies", None),
        (causes.max_memory, "max_memory", Some(bytes_max)),
        (causes.max_items, "max_items", Some(items_max)),
    ]
    .into_iter()
    .max_by_key(|(count, ..)| *count)?;
    (most > 0).then_some(Evicted { count, by, limit })
}

async fn counted(
    cache: &Cache,
    (namespace, backend): (NamespaceId, Backend),
    deadline: Deadline,
) -> BTreeMap<NodeId, EvictionCauses> {
    let request = AnalyticsRequest { namespace, backend, hot_keys_max: 0 };
    let (request, view) = (&request, cache.dispatcher.view.load_full());
    let ask = |node: NodeId| async move {
        let frame = cache.dispatcher.call(node, Method::Analytics, request, deadline).await.ok()?;
        Some((node, decode::<AnalyticsReply>(&frame).ok()?.usage.evictions))
    };
    // Only primaries evict, so a node that hangs delays nothing once its ranges have failed over.
    join_all(view.primaries().keys().copied().map(ask)).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evictions_are_reported_under_the_limit_that_caused_most() {
        let causes = EvictionCauses { max_items: 7, max_memory: 2, room_for_copies: 1, lowered_limit: 90 };
        assert_eq!(by_cause(causes, 5, 0), Some(Evicted { count: 10, by: "max_items", limit: Some(5) }));
        assert_eq!(by_cause(EvictionCauses { lowered_limit: 90, ..EvictionCauses::default() }, 5, 0), None);
    }
}
