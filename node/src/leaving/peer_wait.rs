//! Delays a stop while the cluster needs this node in place of a missing peer (decision 51).
//!
//! An orchestrator may stop a node while another one is still restarting. The node then uses a part of its stop timeout to
//! keep serving, and tells the leader nothing until that peer is back.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, cluster::ClusterState};
use tokio::time::{sleep, timeout_at};

use super::{POLL_INTERVAL, Signal, burden::replicas, peers::Peers};
use crate::node::Node;

/// The reason why the cluster cannot do without this node yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Need {
    #[error("the other voters that are up are no majority")]
    Vote,
    #[error("some of its ranges lack their other replicas")]
    Replicas,
    #[error("a router does not reach a node that would take over its ranges")]
    Routers,
}

/// Waits until the cluster can do without this node. Maintenance mode, a stop of all live nodes and a timeout end the wait.
pub(super) async fn run(node: &Node, me: NodeId, signal: Signal) {
    let control = &node.base.control;
    let (bytes, fill_rate) =
        (node.engine().map_or(0, |engine| engine.held().1), control.state().settings.fill_bytes_per_s);
    let wait_max = node.settings.stop_timeout.peer_wait(bytes, node.persistence.is_enabled(), fill_rate);
    let (mut peers, mut last_need) = (Peers::new(&node.base, &node.replication.reach, me), None);
    let waiting = async {
        while control.state().maintenance.is_none() {
            let running = peers.running(signal).await;
            let (voters, unreached) = (control.status().voters, control.unreached_by_routers());
            let need = Need::of(&control.state(), &voters, me, &running.serving, &unreached);
            let Some(need) = need.filter(|_| !running.staying.is_empty()) else { return };
            if last_need.replace(need) != Some(need) {
                tracing::info!(
                    "this node keeps serving for up to {} s before it stops, because {need}",
                    wait_max.as_secs()
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    if let (Err(_), Some(need)) = (timeout_at(signal.at + wait_max, waiting).await, last_need) {
        tracing::warn!("this node has waited {} s for other nodes, and stops although {need}", wait_max.as_secs());
    }
    peers.close().await;
}

impl Need {
    /// Returns the most urgent need that would end if the missing peers returned. A sole voter and a sole replica are
    /// needed even in a healthy cluster, so waiting would not help them.
    fn of(
        state: &ClusterState,
        voters: &[NodeId],
        me: NodeId,
        serving: &BTreeSet<NodeId>,
        unreached_by_routers: &BTreeSet<NodeId>,
    ) -> Option<Self> {
        let votes = voters.iter().filter(|id| serving.contains(id)).count();
        if voters.contains(&me) && voters.len() > 2 && votes <= voters.len() / 2 {
            return Some(Self::Vote);
        }
        let needed = usize::from(state.settings.min_in_sync);
        let mut need = None;
        for (range, record) in replicas(state, me) {
            let planned =
                state.plan.as_ref().and_then(|plan| plan.owners.get(usize::from(range.0))).map_or(0, Vec::len);
            let mut others = record.in_sync.iter().map(|member| member.node).filter(|id| serving.contains(id));
            if others.clone().count() < needed && planned > needed {
                return Some(Self::Replicas);
            }
            if record.primary == Some(me) && others.any(|id| unreached_by_routers.contains(&id)) {
                need = Some(Self::Routers);
            }
        }
        need
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        MembershipId,
        cluster::{Member, Plan, RangeRecord},
    };

    use super::*;

    fn ids<T: FromIterator<NodeId>>(digits: &str) -> T {
        digits.chars().map(|digit| NodeId(digit.to_digit(10).unwrap().into())).collect()
    }

    /// Returns the need for node 1 in a cluster with one range. Each argument lists nodes, with the primary first.
    fn need([voters, serving, planned, in_sync, unreached]: [&str; 5], min_in_sync: u8) -> Option<Need> {
        let members = ids::<Vec<_>>(in_sync).into_iter().map(|node| Member { node, membership: MembershipId(1) });
        let primary = ids::<Vec<_>>(in_sync).first().copied();
        let mut state = ClusterState::default();
        state.settings.min_in_sync = min_in_sync;
        state.ranges.push(RangeRecord { primary, in_sync: members.collect(), ..RangeRecord::default() });
        state.plan = Some(Plan { id: 1, owners: vec![ids(planned)], absent: BTreeSet::new() });
        Need::of(&state, &ids::<Vec<_>>(voters), NodeId(1), &ids(serving), &ids(unreached))
    }

    #[test]
    fn a_node_is_needed_in_place_of_a_missing_peer() {
        for (name, cluster, min_in_sync, expected) in [
            ("one of three voters is down", ["123", "2", "12", "12", ""], 1, Need::Vote),
            ("the other replica is down", ["12345", "345", "12", "12", ""], 1, Need::Replicas),
            ("the other replica is being filled", ["123", "23", "21", "1", ""], 1, Need::Replicas),
            ("writes would be refused", ["123", "23", "123", "21", ""], 2, Need::Replicas),
            ("a router misses the successor", ["123", "23", "12", "12", "2"], 1, Need::Routers),
        ] {
            assert_eq!(need(cluster, min_in_sync), Some(expected), "{name}");
        }
    }

    #[test]
    fn a_node_does_not_wait_if_that_would_gain_nothing() {
        for (name, cluster, min_in_sync) in [
            ("all are up", ["123", "23", "12", "12", ""], 1),
            ("an unrelated voter of five is down", ["12345", "234", "12", "12", ""], 1),
            ("it has no vote", ["234", "23", "12", "12", ""], 1),
            ("it is the only voter", ["1", "2", "12", "12", ""], 1),
            ("a range has only one replica", ["123", "23", "2", "1", ""], 1),
            ("a write needs all replicas", ["123", "23", "12", "12", ""], 2),
            ("it is being filled itself", ["123", "23", "12", "2", ""], 1),
            ("a router misses a node that takes nothing over", ["123", "23", "21", "21", "23"], 1),
        ] {
            assert_eq!(need(cluster, min_in_sync), None, "{name}");
        }
    }
}
