//! The `capacity` field of the statistics: how much a namespace can store in the whole cluster.

use ringhold_model::{NamespaceId, cluster::ClusterState, config::Backend, wire::SpaceStats};
use ringhold_router_core::cache::{Estimate, Estimator};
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
        let Estimate { items, memory } = Estimator::of_layout(state).estimate(state, namespace, backend, stored);
        let (ranges, in_sync) =
            (state.ranges.len(), state.ranges.iter().map(|range| range.in_sync.len()).sum::<usize>());
        Self { items, memory, replicas: ((in_sync + ranges / 2) / ranges.max(1)) as u64 }
    }
}
