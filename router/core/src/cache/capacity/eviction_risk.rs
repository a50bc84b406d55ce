//! Decides whether a namespace's items can be evicted, whatever clients write. This module does no IO.
//!
//! Both of a node's limits evict, so a namespace is safe only if it is protected under both. A reservation of items alone
//! does not suffice, because large values can fill half of `max_memory`, where the protection ends.

use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{ClusterState, Reservation},
    config::Backend,
    wire::NodeStats,
};

use super::estimator::{self, Estimator, LimitScope};

/// A namespace counts as within its quota while it exceeds it by at most one part in this many.
const ROUNDING_PARTS: u64 = 50;

/// Returns whether any limit can evict a namespace's items on a backend. `nodes` may be empty. If it has statistics, they
/// reveal limits that containers have lowered, and a namespace that holds more than it has reserved.
pub fn may_evict(
    state: &ClusterState,
    (namespace, backend): (NamespaceId, Backend),
    nodes: &[(NodeId, Option<NodeStats>)],
) -> bool {
    let spaces = || nodes.iter().filter_map(|(_, stats)| Some(&stats.as_ref()?.spaces[..]));
    let own = spaces().flatten().filter(|space| (space.namespace, space.backend) == (namespace, backend));
    let held = own.fold([0, 0], |[items, bytes], space| [items + space.items, bytes + space.bytes]);
    let quota = state.namespaces.get(&namespace).map(|record| record.quota).unwrap_or_default();
    // The most items and bytes that the namespace can hold. Lowering a quota removes nothing. Each node rounds its share
    // of a quota up, which the slack of a reservation absorbs.
    let most = [(quota.max_items, held[0]), (quota.max_memory, held[1])]
        .map(|(quota, held)| if quota == 0 { u64::MAX } else { quota.max(held - held / ROUNDING_PARTS) });

    estimator::limits(state, namespace, backend).any(|(scope, [max_items, max_memory])| match scope {
        LimitScope::Quota => false,
        LimitScope::Namespace => [max_items, max_memory].into_iter().zip(most).any(|(limit, most)| {
            // Keys never spread exactly evenly, so the last tenth of a limit is not relied on.
            limit != 0 && (most == u64::MAX || Estimator::of_layout(state).per_node(most) > limit - limit / 10)
        }),
        LimitScope::Node if backend != Backend::Memory => (max_items, max_memory) != (0, 0),
        LimitScope::Node => {
            let reported = spaces().filter_map(|spaces| estimator::reported_max_memory(state, spaces));
            let lowered = reported.filter(|limit| ![0, max_memory].contains(limit)).min();
            let limits = [max_items, lowered.unwrap_or(max_memory)];
            limits != [0, 0] && !(is_reserved(state, namespace, limits, most) && reservations_fit(state, lowered))
        }
    })
}

/// Returns whether a namespace that holds at most `most` items and bytes always stays within its reservation.
fn is_reserved(state: &ClusterState, namespace: NamespaceId, limits: [u64; 2], most: [u64; 2]) -> bool {
    let Reservation { items, memory } = state.reservations.get(&namespace).copied().unwrap_or_default();
    let is_covered = |limit, most, reserved| if reserved == 0 { limit == 0 } else { most <= reserved };
    is_covered(limits[0], most[0], items) && is_covered(limits[1], most[1], memory)
}

/// Returns whether all reservations fit into half of each node, also under a `max_memory` that a container has `lowered`.
fn reservations_fit(state: &ClusterState, lowered: Option<u64>) -> bool {
    let reserved = state.reservations.values().map(|reservation| reservation.memory).fold(0, u64::saturating_add);
    state.overbookings().is_empty()
        && lowered.is_none_or(|limit| Estimator::of_layout(state).per_node(reserved) <= limit / 2)
}
