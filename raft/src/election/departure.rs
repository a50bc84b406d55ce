//! Keeps a cluster able to elect a leader while a node loses its vote.
//!
//! A removal is committed first. The voters change afterwards, through a joint configuration that also needs a majority
//! of the old voters. Until that change is committed, the cluster may depend on the removed node. So the removal is
//! acknowledged only afterwards, and the removed node does not exit earlier.

use std::time::Duration;

use openraft::{EntryPayload, RaftMetrics};
use ringhold_model::{NodeId, cluster::NodeState, fail_point::FailPoint};
use ringhold_rpc::Deadline;
use tokio::time::timeout_at;

use crate::{
    shared::Shared,
    types::{Entry, Peer},
};

/// The longest wait for a removed node to lose its vote. The node keeps its vote for longer only if no other node can
/// replace it yet.
pub(crate) const DEPARTURE_MAX: Duration = Duration::from_secs(3);

impl Shared {
    /// Waits until a membership in which `node` has no vote is committed. Returns false if the deadline passes first.
    pub(crate) async fn loses_vote(&self, node: NodeId, deadline: Deadline) -> bool {
        self.wait_for_metrics(deadline, |metrics| {
            let config = &metrics.membership_config;
            *config.log_id() <= metrics.last_applied && config.voter_ids().all(|voter| voter != node.0)
        })
        .await
    }

    /// If this node was removed, waits until it has lost its vote. Returns false if it still votes after
    /// [`DEPARTURE_MAX`].
    pub(crate) async fn pass_vote_on(&self) -> bool {
        let state = self.view.state();
        let is_removed = |id: &NodeId| state.nodes.get(id).is_some_and(|node| node.state == NodeState::Gone);
        let Some(me) = self.me().node.filter(is_removed) else { return true };
        self.loses_vote(me, Deadline::after(DEPARTURE_MAX)).await
    }

    /// Returns whether openraft considers this node the leader, even if it has stepped down.
    pub(crate) fn is_raft_leader(&self) -> bool {
        self.raft_role().is_some_and(|role| role.leads)
    }

    /// Waits until the leader may send these entries to `peer`. Returns false if the deadline passes first.
    ///
    /// A membership takes effect as soon as a node has it in its log, and openraft lets no learner stand for election.
    /// Suppose that only a former voter has the entry that ends a joint configuration when the leader dies. That node
    /// cannot be elected, and because its log is longer, it refuses the vote that the others need. So a membership
    /// entry that gives `peer` no vote is sent to `peer` only after the entry is committed. The peer's acknowledgement
    /// would not count towards that commit anyway.
    pub(crate) async fn may_send(&self, peer: NodeId, entries: &[Entry], deadline: Deadline) -> bool {
        let demotes = |entry: &&Entry| match &entry.payload {
            EntryPayload::Membership(membership) => membership.voter_ids().all(|voter| voter != peer.0),
            _ => false,
        };
        let Some(entry) = entries.iter().rfind(demotes).filter(|_| !FailPoint::DemoteBeforeCommit.is_set()) else {
            return true;
        };
        // A later membership entry is appended only after `entry` is committed, so finding a later one also proves that
        // `entry` is committed.
        let is_committed = |metrics: &RaftMetrics<u64, Peer>| {
            metrics.last_applied >= Some(entry.log_id) || *metrics.membership_config.log_id() > Some(entry.log_id)
        };
        self.wait_for_metrics(deadline, is_committed).await
    }

    async fn wait_for_metrics(&self, deadline: Deadline, is_met: impl Fn(&RaftMetrics<u64, Peer>) -> bool) -> bool {
        let Some(mut metrics) = self.raft().map(|raft| raft.metrics()) else { return false };
        matches!(timeout_at(deadline.instant(), metrics.wait_for(is_met)).await, Ok(Ok(_)))
    }
}
