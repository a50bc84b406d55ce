//! Decides whether a node can be stopped safely.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, cluster::ClusterState, wire::NodeStatus};

use super::node_report::NodeReports;
use crate::endpoints::cluster::response::SafeToStopResponse;

/// Computes how stopping `node` would affect the ranges and the Raft majority, based on the leader's leases and the
/// nodes' reports.
pub(crate) fn safety(
    state: &ClusterState,
    status: &NodeStatus,
    reports: &NodeReports,
    node: NodeId,
) -> SafeToStopResponse {
    let progress = reports.nodes.get(&node).and_then(|report| report.progress.as_ref());
    let single_copy_writes = progress.map(|progress| progress.single_copy_writes);
    let mut safety = SafeToStopResponse { node: node.0, single_copy_writes, ..SafeToStopResponse::default() };
    for record in &state.ranges {
        safety.primary_ranges += u32::from(record.primary == Some(node));
        if record.in_sync.iter().all(|member| member.node != node) {
            continue;
        }
        let others = record.in_sync.iter().filter(|member| member.node != node && reports.stays(member.node)).count();
        safety.ranges_that_would_lose_last_copy += u32::from(others == 0);
        safety.ranges_below_min_in_sync += u32::from(others < usize::from(state.settings.min_in_sync));
    }
    safety.reasons = reasons(&safety, state, status, reports, node);
    safety.safe = safety.reasons.is_empty();
    safety
}

fn reasons(
    safety: &SafeToStopResponse,
    state: &ClusterState,
    status: &NodeStatus,
    reports: &NodeReports,
    node: NodeId,
) -> Vec<String> {
    let mut reasons = Vec::new();
    if !reports.has_leader_answered {
        reasons.push("the leader could not be asked which nodes serve; try again shortly".to_owned());
    }
    let (lost, few) = (safety.ranges_that_would_lose_last_copy, safety.ranges_below_min_in_sync);
    if lost > 0 {
        reasons.push(format!("no other serving node holds {lost} of its ranges; they would be lost"));
    }
    if few > lost {
        let wanted = state.settings.min_in_sync;
        reasons.push(format!("{few} ranges would have fewer than {wanted} in-sync replicas and would refuse writes"));
    }
    let voters: BTreeSet<NodeId> = status.voters.iter().copied().collect();
    let others = voters.iter().filter(|voter| **voter != node && reports.stays(**voter)).count();
    if voters.contains(&node) && others <= voters.len() / 2 {
        reasons.push(format!("without it {others} of {} voters would be left, which is no majority", voters.len()));
    }
    reasons
}
