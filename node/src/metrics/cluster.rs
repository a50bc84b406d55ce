//! Cluster-wide metrics, taken from this node's view of the replicated state. Every node exports them, so they are
//! available as long as any node is scraped.

use std::collections::BTreeSet;

use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Lack, Member, NodeState, Sample},
    wire::NodeStatus,
};

use super::gauge;
use crate::base::Base;

/// Asks the leader which nodes hold a lease. Returns `None` if it does not respond in time.
pub(crate) async fn lease_holders(base: &Base) -> Option<BTreeSet<NodeId>> {
    Some(base.leases().await?.nodes.into_iter().filter(|lease| lease.is_held).map(|lease| lease.node).collect())
}

/// Registers the Raft and cluster metrics. A member without a lease does not count as a live replica.
///
/// `is_current` is false while a restarted node is still replaying its log. Counters are then omitted, because they
/// would drop and rise again, which Prometheus would count as new events.
pub(super) fn register(
    registry: &mut Registry,
    (state, holders): (&ClusterState, Option<&BTreeSet<NodeId>>),
    status: &NodeStatus,
    is_current: bool,
) {
    gauge(registry, "ringhold_raft_has_leader", "1 when the node hears from a leader", status.leader.is_some().into());
    gauge(registry, "ringhold_raft_voters", "Members that vote", status.voters.len() as u64);
    gauge(registry, "ringhold_raft_learners", "Members that follow without a vote", status.learners.len() as u64);
    let members = state.nodes.values().filter(|node| node.state != NodeState::Gone).count();
    gauge(registry, "ringhold_cluster_nodes", "Members, including those that are down", members as u64);
    if let Some(holders) = holders {
        register_members(registry, state, holders);
    }
    let replicas = ReplicaCounts::of(state, holders);
    for (name, help, count) in [
        ("ringhold_cluster_ranges", "Ranges of the hash space", state.ranges.len()),
        ("ringhold_cluster_unassigned_ranges", "Ranges without a primary", replicas.unassigned),
        (
            "ringhold_cluster_under_replicated_ranges",
            "Ranges with fewer in-sync replicas than configured",
            replicas.too_few,
        ),
        ("ringhold_cluster_single_copy_ranges", "Ranges with one in-sync replica", replicas.single),
        ("ringhold_cluster_missing_copies", "Planned replicas that are not in sync yet", replicas.missing),
    ] {
        gauge(registry, name, help, count as u64);
    }
    if is_current {
        let resets = Counter::<u64>::default();
        resets.inc_by(state.ranges.iter().map(|range| u64::from(range.resets)).sum());
        let help = "Times that a range was reset after losing all its replicas";
        registry.register("ringhold_cluster_range_resets", help, resets);
    }
}

/// Registers which members are down. That lets an alert name a node which service discovery has lost.
fn register_members(registry: &mut Registry, state: &ClusterState, holders: &BTreeSet<NodeId>) {
    let family = Family::<[(&'static str, String); 2], Gauge>::default();
    for (id, node) in state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone) {
        let labels = [("member", id.to_string()), ("address", label_value(&node.addresses.health))];
        family.get_or_create(&labels).set((!holders.contains(id)).into());
    }
    registry.register(
        "ringhold_cluster_member_down",
        "1 while a member holds no lease; it is missing while there is no leader",
        family,
    );
}

/// Escapes a label's value, which the encoder does not do.
fn label_value(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Registers what the cluster would lack after the loss of each zone. The size of the cluster's data is estimated from
/// this node's own ranges.
pub(super) fn register_zones(registry: &mut Registry, base: &Base, holders: Option<&BTreeSet<NodeId>>) {
    let (state, status) = (base.control.state(), base.control.status());
    let members = state.ranges.iter().flat_map(|range| range.in_sync.iter().chain(&range.pending));
    let ranges = members.filter(|member| Some(member.node) == status.node).count() as u64;
    let (items, bytes) = base.engine().map_or((0, 0), |engine| engine.occupancy());
    let is_living = |node| holders.is_none_or(|holders| holders.contains(&node));
    let family = Family::<[(&'static str, String); 2], Gauge>::default();
    for (zone, shortfalls) in state.zone_shortfalls(&status.voters, is_living, Sample { ranges, items, bytes }) {
        let zone = label_value(zone);
        for lack in Lack::ALL {
            let labels = [("lost_zone", zone.clone()), ("lack", lack.as_str().to_owned())];
            family.get_or_create(&labels).set(shortfalls.iter().any(|shortfall| shortfall.lack == lack).into());
        }
    }
    let help = "1 if the cluster would lack votes, replicas or memory after the loss of the zone";
    registry.register("ringhold_cluster_zone_shortfall", help, family);
}

/// Registers the build info metric with the release version.
pub(super) fn register_release(registry: &mut Registry, release: &'static str) {
    let build = Family::<[(&'static str, &'static str); 1], Gauge>::default();
    build.get_or_create(&[("version", release)]).set(1);
    registry.register("ringhold_node_build_info", "Always 1, with the version as a label", build);
}

/// Counts of ranges by the state of their replicas.
#[derive(Debug, Default, PartialEq, Eq)]
struct ReplicaCounts {
    unassigned: usize,
    too_few: usize,
    single: usize,
    missing: usize,
}

impl ReplicaCounts {
    fn of(state: &ClusterState, holders: Option<&BTreeSet<NodeId>>) -> Self {
        // The target is the replication factor, capped at the number of nodes that can hold replicas.
        let able = state.candidates().iter().filter(|node| node.weight > 0).count();
        let wanted = usize::from(state.settings.replication_factor).min(able).max(1);
        let lives = |member: &&Member| holders.is_none_or(|holders| holders.contains(&member.node));
        let mut replicas = Self::default();
        for range in &state.ranges {
            let living = range.in_sync.iter().filter(lives).count();
            replicas.unassigned += usize::from(range.primary.is_none());
            replicas.too_few += usize::from(living < wanted);
            replicas.single += usize::from(living == 1);
        }
        for (range, owners) in state.ranges.iter().zip(state.plan.iter().flat_map(|plan| &plan.owners)) {
            let is_missing = |owner| range.in_sync.iter().all(|member| member.node != owner);
            replicas.missing += owners.iter().filter(|owner| is_missing(**owner)).count();
        }
        replicas
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use ringhold_model::{
        MembershipId,
        cluster::{Plan, RangeRecord},
    };

    use super::*;

    #[test]
    fn ranges_are_counted_by_what_they_lack() {
        let range = |nodes: &[u64]| RangeRecord {
            primary: nodes.first().map(|id| NodeId(*id)),
            in_sync: nodes.iter().map(|id| Member { node: NodeId(*id), membership: MembershipId(1) }).collect(),
            ..RangeRecord::default()
        };
        let mut state = ClusterState::default();
        state.ranges = vec![range(&[1, 2]), range(&[2]), range(&[])];
        // No node can hold replicas here, so the target is the minimum of one.
        let counted = ReplicaCounts::of(&state, None);
        assert_eq!(counted, ReplicaCounts { unassigned: 1, too_few: 1, single: 1, missing: 0 });
        let counted = ReplicaCounts::of(&state, Some(&BTreeSet::from([NodeId(1)])));
        assert_eq!(
            counted,
            ReplicaCounts { unassigned: 1, too_few: 2, single: 1, missing: 0 },
            "2 stays a member, and is away"
        );
        let owners = vec![vec![NodeId(1), NodeId(2)], vec![NodeId(2), NodeId(3)], vec![NodeId(3), NodeId(1)]];
        state.plan = Some(Plan { id: 1, owners, absent: BTreeSet::new() });
        assert_eq!(ReplicaCounts::of(&state, None).missing, 3);
    }

    #[test]
    fn counters_are_omitted_until_the_state_has_caught_up_after_a_restart() {
        let mut state = ClusterState::default();
        state.ranges = vec![RangeRecord { resets: 3, ..RangeRecord::default() }];
        let response = |is_current| {
            let mut registry = Registry::default();
            register(&mut registry, (&state, None), &NodeStatus::default(), is_current);
            let mut text = String::new();
            encode(&mut text, &registry).unwrap();
            text.lines().find(|line| line.starts_with("ringhold_cluster_range_resets_total")).map(str::to_owned)
        };
        assert_eq!(response(false), None);
        assert_eq!(response(true).as_deref(), Some("ringhold_cluster_range_resets_total 3"));
    }
}
