//! Converts between the limits of single nodes and amounts in the whole cluster. This module does no IO.
//!
//! `max_items` and `max_memory` apply to each node and include replicas, so their sum overstates what fits. Keys spread
//! evenly over the ranges, so eviction begins when the node that holds the most ranges is full.

use std::collections::BTreeMap;

use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{ClusterState, RangeRecord},
    config::Backend,
    key::DEFAULT_NAMESPACE,
    wire::SpaceStats,
};

/// A primary starts to evict when 1/50 of a limit is left. It keeps that margin for replicated writes.
const MARGIN_DIVISOR: u64 = 50;

/// The setting that a limit comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitScope {
    /// The configuration of the namespace `default`, which limits the whole node.
    Node,
    /// The namespace's own configuration.
    Namespace,
    /// The namespace's quota, of which each node enforces its share.
    Quota,
}

/// Estimates capacity from the share of all items that the fullest node holds.
#[derive(Clone, Copy, Debug)]
pub struct Estimator {
    ranges: u64,
    /// The number of ranges of which the fullest node has a replica.
    fullest: u64,
}

/// The amount that a space can store in the whole cluster if no other space stores anything. Each item counts once,
/// however many replicas it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// The number of items that fit, at the current average item size. `None` if no limit applies, or if only memory is
    /// limited and the space is empty, so that there is no average size.
    pub items: Option<u64>,
    /// The number of bytes, or `None` if that is unlimited.
    pub memory: Option<u64>,
}

impl Estimator {
    /// Returns an estimator for the current placement of the ranges.
    pub fn of_layout(state: &ClusterState) -> Self {
        Self::new(state, state.ranges.iter().flat_map(holders))
    }

    /// Returns an estimator for the placement that the cluster would plan with this replication factor.
    pub fn of_plan(state: &ClusterState, replication_factor: u8) -> Self {
        let mut planned = state.clone();
        planned.settings.replication_factor = replication_factor;
        let absent = state.plan.as_ref().map(|plan| plan.absent.clone()).unwrap_or_default();
        Self::new(state, planned.target_without(&absent).owners.into_iter().flatten())
    }

    /// Creates an estimator. `replicas` yields one node id per replica of each range. If it is empty, one node is
    /// assumed to hold everything.
    fn new(state: &ClusterState, replicas: impl Iterator<Item = NodeId>) -> Self {
        let mut ranges_by_node = BTreeMap::<NodeId, u64>::new();
        replicas.for_each(|node| *ranges_by_node.entry(node).or_default() += 1);
        let ranges = state.ranges.len().max(1) as u64;
        Self { ranges, fullest: ranges_by_node.into_values().max().unwrap_or(ranges) }
    }

    /// Returns whether a space's items count against the limits of the namespace `default` on the same backend. In
    /// memory they always do. On another backend, a space's own configuration replaces those limits.
    pub fn shares_node_limits(backend: Backend, has_own_config: bool) -> bool {
        backend == Backend::Memory || !has_own_config
    }

    /// Returns how many items or bytes the fullest node holds, replicas included, if the cluster stores `amount`.
    pub fn per_node(&self, amount: u64) -> u64 {
        saturate((u128::from(amount) * u128::from(self.fullest)).div_ceil(self.ranges.into()))
    }

    /// Estimates how much a space can store before items are evicted or rejected. `stored` is its usage, summed over
    /// the nodes, and provides the average item size.
    pub fn estimate(
        &self,
        state: &ClusterState,
        namespace: NamespaceId,
        backend: Backend,
        stored: &SpaceStats,
    ) -> Estimate {
        let in_cluster = |scope, setting| match scope {
            LimitScope::Quota => setting,
            LimitScope::Node | LimitScope::Namespace => scale(usable(setting), self.ranges, self.fullest),
        };
        let [by_count, memory] = [0, 1].map(|at| {
            let set = limits(state, namespace, backend).filter(|(_, settings)| settings[at] != 0);
            set.map(|(scope, settings)| in_cluster(scope, settings[at])).min()
        });
        let by_size = memory.filter(|_| stored.items > 0).map(|memory| scale(memory, stored.items, stored.bytes));
        Estimate { items: by_count.into_iter().chain(by_size).min(), memory }
    }
}

impl Estimate {
    /// Lowers the estimate to what `node` allows with the `max_memory` that it really has, which its container may have
    /// lowered. Items that do not fit there are evicted from all their replicas. A limit of 0 means unlimited.
    #[must_use]
    pub fn within_node(self, state: &ClusterState, node: NodeId, max_memory: u64, stored: &SpaceStats) -> Self {
        let held = state.ranges.iter().flat_map(holders).filter(|holder| *holder == node).count() as u64;
        let memory = scale(usable(max_memory), state.ranges.len() as u64, held);
        if max_memory == 0 || held == 0 || self.memory.is_some_and(|known| known <= memory) {
            return self;
        }
        let by_size = (stored.items > 0).then(|| scale(memory, stored.items, stored.bytes));
        Self { items: self.items.into_iter().chain(by_size).min(), memory: Some(memory) }
    }
}

/// Returns the limits that apply to a space, each as `[max_items, max_memory]`. A setting of 0 means unlimited.
pub(super) fn limits(
    state: &ClusterState,
    namespace: NamespaceId,
    backend: Backend,
) -> impl Iterator<Item = (LimitScope, [u64; 2])> {
    let configured = |id| {
        let (config, _) = state.config_of(id, backend);
        [config.max_items, config.max_memory]
    };
    let has_own = state.has_own_limits(namespace, backend);
    let default = state.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default();
    let node = Estimator::shares_node_limits(backend, has_own).then(|| (LimitScope::Node, configured(default)));
    let own = has_own.then(|| (LimitScope::Namespace, configured(namespace)));
    let quota = state.namespaces.get(&namespace).map(|record| record.quota).unwrap_or_default();
    node.into_iter().chain(own).chain([(LimitScope::Quota, [quota.max_items, quota.max_memory])])
}

/// Returns the `max_memory` that a node enforces, which its container may have lowered. A space reports it unless it has
/// its own limits.
pub(super) fn reported_max_memory(state: &ClusterState, spaces: &[SpaceStats]) -> Option<u64> {
    let reports_it =
        |space: &&SpaceStats| space.backend == Backend::Memory && !state.has_own_limits(space.namespace, space.backend);
    spaces.iter().find(reports_it).map(|space| space.max_memory)
}

/// Returns the part of a node's `max_items` or `max_memory` that can be filled without an eviction.
pub(super) const fn usable(setting: u64) -> u64 {
    setting - setting / MARGIN_DIVISOR
}

/// Returns the nodes that store a range's items, including a member that is still being filled.
pub(super) fn holders(range: &RangeRecord) -> impl Iterator<Item = NodeId> {
    range.in_sync.iter().chain(&range.pending).map(|member| member.node)
}

/// Returns `amount * numerator / denominator` without overflow.
fn scale(amount: u64, numerator: u64, denominator: u64) -> u64 {
    saturate(u128::from(amount) * u128::from(numerator) / u128::from(denominator.max(1)))
}

fn saturate(amount: u128) -> u64 {
    amount.try_into().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        cluster::{ConfigRecord, Namespace, Plan},
        config::CacheConfig,
    };

    use super::*;
    use crate::cache::mock_cluster::{SPACE, alike, state};

    const DEFAULT: NamespaceId = SPACE.0;
    const SHOP: NamespaceId = NamespaceId(8);

    fn limit_items(state: &mut ClusterState, namespace: NamespaceId, backend: Backend, max_items: u64) {
        let config = CacheConfig { backend, max_items, max_memory: 0, ..CacheConfig::default() };
        state.configs.insert((namespace, backend), ConfigRecord { config, version: 1 });
    }

    fn items_that_fit(state: &ClusterState, namespace: NamespaceId, backend: Backend) -> Option<u64> {
        Estimator::of_layout(state).estimate(state, namespace, backend, &SpaceStats::empty(namespace, backend)).items
    }

    /// Returns a state with 64 ranges and four active nodes of equal weight.
    fn four_nodes() -> ClusterState {
        state(9, &[(3, &[1][..]); 64])
    }

    #[test]
    fn the_margin_for_replicated_writes_is_not_capacity() {
        let mut state = alike(9, 3, &[1]);
        limit_items(&mut state, DEFAULT, Backend::Memory, 10_000);
        assert_eq!(items_that_fit(&state, DEFAULT, Backend::Memory), Some(9_800));

        state.namespaces.get_mut(&DEFAULT).unwrap().quota.max_items = 5_000;
        assert_eq!(items_that_fit(&state, DEFAULT, Backend::Memory), Some(5_000), "a quota has no margin");
    }

    #[test]
    fn a_replica_that_is_being_filled_uses_capacity() {
        let mut state = state(9, &[(3, &[1]), (3, &[2])]);
        limit_items(&mut state, DEFAULT, Backend::Memory, 100);
        assert_eq!(items_that_fit(&state, DEFAULT, Backend::Memory), Some(196));

        state.ranges[1].pending = state.ranges[0].in_sync.first().cloned();
        assert_eq!(items_that_fit(&state, DEFAULT, Backend::Memory), Some(98));
    }

    #[test]
    fn a_node_with_a_lower_memory_limit_lowers_the_estimate_by_its_share() {
        let state = state(9, &[(3, &[1]), (3, &[2])]);
        let stored = SpaceStats { items: 10, bytes: 100, ..SpaceStats::empty(DEFAULT, Backend::Memory) };
        let configured = Estimate { items: Some(980), memory: Some(9_800) };
        let within = |node, max_memory| configured.within_node(&state, NodeId(node), max_memory, &stored);
        assert_eq!(within(1, 1_000), Estimate { items: Some(196), memory: Some(1_960) });
        assert_eq!([within(1, 5_000), within(1, 0), within(3, 1_000)], [configured; 3]);
    }

    #[test]
    fn own_limits_replace_those_of_the_default_namespace_except_in_memory() {
        let mut state = alike(9, 3, &[1]);
        state.namespaces.insert(SHOP, Namespace { name: "shop".to_owned(), ..state.namespaces[&DEFAULT].clone() });
        for (backend, expected) in [(Backend::Memory, 98), (Backend::File, 980)] {
            limit_items(&mut state, DEFAULT, backend, 100);
            assert_eq!(items_that_fit(&state, SHOP, backend), Some(98));
            limit_items(&mut state, SHOP, backend, 1_000);
            assert_eq!(items_that_fit(&state, SHOP, backend), Some(expected), "{backend}");
        }
    }

    #[test]
    fn the_demand_per_node_is_that_of_the_heaviest_node() {
        let mut state = four_nodes();
        assert_eq!([1, 2, 5].map(|replicas| Estimator::of_plan(&state, replicas).per_node(800)), [200, 400, 800]);

        state.nodes.get_mut(&NodeId(1)).unwrap().weight = 500;
        assert_eq!(Estimator::of_plan(&state, 1).per_node(800), 500);
    }

    #[test]
    fn nodes_that_get_no_ranges_add_no_capacity() {
        let mut state = four_nodes();
        state.nodes.get_mut(&NodeId(4)).unwrap().weight = 0;
        state.plan = Some(Plan { id: 1, owners: Vec::new(), absent: [NodeId(3)].into() });
        assert_eq!(Estimator::of_plan(&state, 1).per_node(800), 400);
    }
}
