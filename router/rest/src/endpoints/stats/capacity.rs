//! Estimates how much a namespace can store in the whole cluster, once replicas are accounted for.
//!
//! `max_items` and `max_memory` apply to each node and include replicas, so their sum overstates what fits. Keys spread evenly over the
//! ranges, so eviction begins when the node that holds the most ranges is full.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{ClusterState, Quota},
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::SpaceStats,
};
use serde::Serialize;
use utoipa::ToSchema;

/// An estimate of what the namespace can store before items are evicted or refused, if other namespaces store nothing. Each item counts
/// once, however many replicas it has.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(super) struct Capacity {
    /// The number of items that fit, assuming the average size of the present ones. Null if the number is unlimited, or if only memory is
    /// limited and there are no items yet.
    #[schema(required)]
    pub(super) items: Option<u64>,
    /// The bytes that fit; null if unlimited.
    #[schema(required)]
    pub(super) memory: Option<u64>,
    /// The number of replicas that each item has now.
    pub(super) replicas: u64,
}

impl Capacity {
    /// Estimates the capacity of a space. `stored` is its usage, summed over the nodes.
    pub(super) fn estimate(
        state: &ClusterState,
        namespace: NamespaceId,
        backend: Backend,
        stored: &SpaceStats,
    ) -> Self {
        let mut ranges_by_node: BTreeMap<NodeId, u64> = BTreeMap::new();
        for member in state.ranges.iter().flat_map(|range| &range.in_sync) {
            *ranges_by_node.entry(member.node).or_default() += 1;
        }
        let ranges = state.ranges.len() as u64;
        let most_ranges = ranges_by_node.values().copied().max().unwrap_or(ranges);
        let (own, _) = state.config_of(namespace, backend);
        // The limits of the namespace `default` apply to the whole node.
        let (node, _) = state.config_of(state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), backend);
        let quota = state.namespaces.get(&namespace).map_or_else(Quota::default, |namespace| namespace.quota);
        let lowest = |per_node: [u64; 2], quota: u64| {
            let in_cluster = per_node.map(|limit| scale(limit, ranges, most_ranges));
            in_cluster.into_iter().chain([quota]).filter(|limit| *limit > 0).min()
        };
        let memory = lowest([own.max_memory, node.max_memory], quota.max_memory);
        let by_count = lowest([own.max_items, node.max_items], quota.max_items);
        let by_size = memory.filter(|_| stored.items > 0).map(|memory| scale(memory, stored.items, stored.bytes));
        let replicas = (ranges_by_node.values().sum::<u64>() + ranges / 2) / ranges.max(1);
        Self { items: by_count.into_iter().chain(by_size).min(), memory, replicas }
    }
}

/// `amount * numerator / denominator` without overflow.
fn scale(amount: u64, numerator: u64, denominator: u64) -> u64 {
    u64::try_from(u128::from(amount) * u128::from(numerator) / u128::from(denominator.max(1))).unwrap_or(u64::MAX)
}
