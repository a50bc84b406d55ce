//! Publishes this node's Raft status, from openraft's metrics and the time of the last contact with the leader.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use openraft::RaftMetrics;
use ringhold_model::{NodeId, wire::NodeStatus};

use crate::{
    shared::{PublishedStatus, Shared},
    types::Peer,
};

/// The interval between updates. The status is polled, because a leader that falls silent causes no event.
const TICK: Duration = Duration::from_millis(50);

/// Updates the status periodically until cancelled. It also merges the addresses of each new cluster state into the
/// address book.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut applied = 0;
    loop {
        let next = shared.raft().map(|raft| raft.metrics().borrow().clone());
        let leader = shared.leader().filter(|leader| shared.is_led_by(*leader));
        let state = shared.view.state();
        shared.set_published_status(
            next.map_or_else(PublishedStatus::default, |metrics| build_status(&metrics, leader, state.applied)),
        );
        if state.applied != applied {
            applied = state.applied;
            shared.learn_from(&state);
        }
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = shared.pace.next(TICK) => {}
        }
    }
}

/// Builds the status. `applied` may be ahead of openraft's index if the state was fetched from another node (see
/// `borrow`).
fn build_status(metrics: &RaftMetrics<u64, Peer>, leader: Option<NodeId>, applied: u64) -> PublishedStatus {
    let membership = metrics.membership_config.membership();
    let status = NodeStatus {
        node: Some(NodeId(metrics.id)),
        leader,
        term: metrics.current_term,
        last_log: metrics.last_log_index.unwrap_or(0),
        applied: metrics.last_applied.map_or(0, |id| id.index).max(applied),
        voters: membership.voter_ids().map(NodeId).collect(),
        learners: membership.learner_ids().map(NodeId).collect(),
    };
    PublishedStatus { status, has_leader: leader.is_some(), at: Instant::now() }
}
