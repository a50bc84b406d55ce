//! Collects the current reports of the nodes and the leader.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join4;
use ringhold_model::NodeId;
use ringhold_rest_core::context::state::ApiState;
use ringhold_router_core::cache::{Cache, Coverage};
use ringhold_rpc::Deadline;

use super::report::{Holdings, NodeReport, NodeReports};

pub(super) const NODES_WAIT: Duration = Duration::from_millis(1_000);

/// Asks every node for its statistics, fills and release, and the leader for the leases. Also returns which nodes
/// responded.
pub(super) async fn gather(api: &ApiState) -> (NodeReports, Coverage) {
    let deadline = Deadline::after(NODES_WAIT);
    let (cache, view) = (&api.cache, api.shared.view.load_full());
    let asked = join4(
        cache.node_stats(None, deadline),
        cache.progress(deadline),
        cache.releases(deadline),
        cache.leases(deadline),
    );
    let (stats, progress, releases, leases) = asked.await;
    let coverage = Cache::contributors(&view, &stats);
    let mut nodes: BTreeMap<NodeId, NodeReport> = BTreeMap::new();
    for (node, stats) in stats {
        nodes.entry(node).or_default().holdings = stats.as_ref().map(Holdings::from);
    }
    for (node, progress) in progress {
        nodes.entry(node).or_default().progress = progress;
    }
    for (node, release) in releases {
        nodes.entry(node).or_default().release = release;
    }
    let has_leader_answered = leases.is_some();
    for lease in leases.into_iter().flat_map(|leases| leases.nodes) {
        nodes.entry(lease.node).or_default().lease = Some(lease);
    }
    (NodeReports { nodes, has_leader_answered }, coverage)
}
