//! Delays a stop while the cluster needs this node in place of a missing peer (decision 51).
//!
//! An orchestrator may stop a node while another one is still restarting. The node then uses a part of its stop timeout to
//! keep serving, and tells the leader nothing until that peer is back.

use std::collections::BTreeSet;

use ringhold_model::{NodeId, cluster::Needs};
use tokio::time::{sleep, timeout_at};

use super::{POLL_INTERVAL, Signal, peers::Peers};
use crate::node::Node;

/// Waits until the cluster can do without this node. A stop of all live nodes and a timeout end the wait. So does maintenance
/// mode, which expects the node back, unless the node drains and so will not return.
pub(super) async fn run(node: &Node, me: NodeId, signal: Signal) {
    let control = &node.base.control;
    let (bytes, fill_rate) =
        (node.engine().map_or(0, |engine| engine.occupancy().1), control.state().settings.fill_bytes_per_s);
    let wait_max = node.settings.stop_timeout.peer_wait(bytes, node.persistence.is_enabled(), fill_rate);
    let (mut peers, mut last) = (Peers::new(&node.base, &node.replication.reach, me), Vec::new());
    let waiting = async {
        while control.state().maintenance.is_none() || node.settings.drains_on_stop {
            let running = peers.running(signal).await;
            let reasons = reasons(node, &peers, &running.serving);
            if reasons.is_empty() || running.staying.is_empty() {
                return;
            }
            if reasons.len() != last.len() {
                let (seconds, reasons) = (wait_max.as_secs(), reasons.join(", and "));
                tracing::info!("this node keeps serving for up to {seconds} s before it stops, because {reasons}");
            }
            last = reasons;
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout_at(signal.at + wait_max, waiting).await.is_err() && !last.is_empty() {
        let (seconds, reasons) = (wait_max.as_secs(), last.join(", and "));
        tracing::warn!("this node has waited {seconds} s for other nodes, and stops although {reasons}");
    }
    peers.close().await;
}

/// Describes the needs that would end if the missing peers returned.
fn reasons(node: &Node, peers: &Peers<'_>, serving: &BTreeSet<NodeId>) -> Vec<String> {
    let needs = peers.reliance(serving).passing;
    // The handover copies a last replica, so one matters only if writes could go on without this node.
    let needs = Needs { last_replicas: needs.last_replicas.min(needs.below_min_in_sync), ..needs };
    needs.reasons(node.base.control.state().settings.min_in_sync)
}
