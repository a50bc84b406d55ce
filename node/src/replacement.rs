//! The two waits that let an orchestrator replace machines. It takes its next step as soon as the old node has exited or
//! the new one is ready, so by then the cluster must be able to lose another node.
//!
//! The leader moves the votes and the replicas. A node only watches that, through the leader's list of leases.

use std::{collections::BTreeSet, time::Duration};

use ringhold_model::{
    NodeId,
    cluster::{ClusterState, RangeRecord},
    wire::LeasesReply,
};
use tokio::time::{Instant, sleep, timeout};

use crate::base::Base;

/// The interval at which a waiting node asks the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest wait of a stopping node for votes to move.
const VOTES_MAX: Duration = Duration::from_secs(3);
/// A new node that has its own replicas stops waiting for others after this long without a change of the ranges, so that the
/// stalled fill of another node cannot keep it unready.
const STALL_MAX: Duration = Duration::from_secs(30);

/// Keeps a new node unready until the votes that are due have moved, and the missing replicas that the plan gives to
/// living nodes are restored. Returns at once on any other node.
pub(crate) async fn take_over(base: &Base) {
    base.wait_until_applied(1).await;
    let (mut known, mut changed_at) = (base.control.state(), Instant::now());
    while base.is_newcomer() {
        let state = base.control.state();
        if state.ranges != known.ranges || !base.is_filled() {
            (known, changed_at) = (state, Instant::now());
        }
        if base.is_filled() && has_settled(base, changed_at.elapsed()).await {
            return base.set_newcomer(false);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Delays the exit of a voter or leader while votes are moving, because that needs a majority of the old voters.
pub(crate) async fn wait_for_votes(base: &Base) {
    let status = base.control.status();
    let has_say = status.node.is_some_and(|me| status.voters.contains(&me) || status.leader == Some(me));
    if !has_say || base.control.state().maintenance.is_some() {
        return;
    }
    let waiting = async {
        while let Some(mut leases) = base.leases().await {
            // The leader may not have heard yet that this node is stopping.
            leases.nodes.iter_mut().for_each(|lease| lease.is_stopping |= Some(lease.node) == status.node);
            if !base.control.are_votes_moving(&leases) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(VOTES_MAX, waiting).await.is_err() {
        tracing::info!("this node stops before the leader has finished changing the Raft voters");
    }
}

/// Returns whether nothing is left to wait for, after the ranges have not changed for `stalled`.
async fn has_settled(base: &Base, stalled: Duration) -> bool {
    // The vote of a down voter has moved after `rehome_after_s` at the latest, so this bounds the wait.
    if stalled >= STALL_MAX + Duration::from_secs(base.control.state().settings.rehome_after_s.into()) {
        return true;
    }
    let Some(leases) = base.leases().await else { return false };
    !base.control.are_votes_moving(&leases)
        && (stalled >= STALL_MAX || !is_restoring(&base.control.state(), &staying(&leases)))
}

fn staying(leases: &LeasesReply) -> BTreeSet<NodeId> {
    leases.nodes.iter().filter(|lease| lease.is_held && !lease.is_stopping).map(|lease| lease.node).collect()
}

/// Returns whether the plan is outdated, or a range that lacks replicas is about to get one on a node that is `staying`.
/// A range gets none while it waits for a member that may return (rule L9).
fn is_restoring(state: &ClusterState, staying: &BTreeSet<NodeId>) -> bool {
    let Some(plan) = state.plan.as_ref().filter(|plan| plan.id >= state.nodes_changed_at) else { return true };
    let is_restored = |(record, owners): (&RangeRecord, &Vec<NodeId>)| {
        let members = || record.in_sync.iter().map(|member| member.node);
        (1..owners.len()).contains(&members().filter(|id| staying.contains(id)).count())
            && members().all(|id| staying.contains(&id) || plan.absent.contains(&id))
            && owners.iter().any(|id| staying.contains(id) && members().all(|member| member != *id))
    };
    state.ranges.iter().zip(&plan.owners).any(is_restored)
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        MembershipId,
        cluster::{Member, Plan},
    };

    use super::*;

    #[test]
    fn a_new_node_waits_only_for_missing_replicas_that_can_be_filled() {
        // The nodes 1 to 3 stay. Node 4 was replaced, and node 5 is down but may return.
        for (name, in_sync, owners, expected) in [
            ("all are in sync", &[1, 2][..], &[1, 2][..], false),
            ("one is missing", &[1], &[1, 2], true),
            ("the replaced node is still a member", &[1, 4], &[1, 2], true),
            ("one only moves", &[1, 3], &[1, 2], false),
            ("its node is down", &[1], &[1, 5], false),
            ("a member may return", &[1, 5], &[1, 2], false),
            ("no replica is alive", &[4], &[1, 2], false),
        ] {
            let member = |id: &u64| Member { node: NodeId(*id), membership: MembershipId(1) };
            let mut state = ClusterState::default();
            state.ranges = vec![RangeRecord { in_sync: in_sync.iter().map(member).collect(), ..Default::default() }];
            let owners = vec![owners.iter().copied().map(NodeId).collect()];
            state.plan = Some(Plan { id: 1, owners, absent: [NodeId(4)].into() });
            let staying = [1, 2, 3].map(NodeId).into();
            assert_eq!(is_restoring(&state, &staying), expected, "{name}");
            state.nodes_changed_at = 2;
            assert!(is_restoring(&state, &staying), "{name}, but the plan is outdated");
        }
    }
}
