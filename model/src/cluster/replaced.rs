//! Tells the down nodes that have been replaced from those that the cluster still misses.

use std::collections::BTreeSet;

use super::state::{ClusterState, NodeState, RangeRecord};
use crate::ids::NodeId;

impl ClusterState {
    /// Returns whether some range has fewer in-sync replicas than the replication factor.
    pub fn lacks_replicas(&self) -> bool {
        self.ranges.iter().any(|record| record.in_sync.len() < usize::from(self.settings.replication_factor))
    }

    /// Returns those of the `down` nodes that hold no range, if the cluster is whole without them: all ranges are fully
    /// replicated, all `voters` are up, and no zone has vanished.
    pub fn replaced_nodes(&self, down: &BTreeSet<NodeId>, voters: &[NodeId]) -> BTreeSet<NodeId> {
        let down_nodes = || self.nodes.iter().filter(|(id, node)| down.contains(id) && node.state != NodeState::Gone);
        let mut replaced: BTreeSet<_> = down_nodes().map(|(id, _)| *id).filter(|id| !self.has_ranges(*id)).collect();
        let is_whole = || {
            let mut living = self.candidates();
            living.retain(|node| node.weight > 0);
            let wanted = usize::from(self.settings.replication_factor).min(living.len()).max(1);
            living.retain(|node| !down.contains(&node.id));
            let is_replicated = |record: &RangeRecord| {
                record.in_sync.iter().filter(|member| !down.contains(&member.node)).count() >= wanted
            };
            // The zone of a node that was drained, or that never had ranges, is not missed.
            let mut missed = down_nodes().filter(|(_, node)| node.state == NodeState::Active && node.weight() > 0);
            missed.all(|(_, node)| living.iter().any(|other| self.nodes[&other.id].zone == node.zone))
                && self.ranges.iter().all(is_replicated)
        };
        if !replaced.is_empty() && (voters.is_empty() || voters.iter().any(|id| down.contains(id)) || !is_whole()) {
            replaced.clear();
        }
        replaced
    }

    /// Returns whether the leader has removed this node by itself, so that its machine may join again.
    pub fn was_removed_automatically(&self, node: NodeId) -> bool {
        self.removed_automatically.contains(&node)
    }

    /// Returns whether the node has a replica, or is to get one.
    pub(super) fn has_ranges(&self, node: NodeId) -> bool {
        let mut members = self.ranges.iter().flat_map(|record| record.in_sync.iter().chain(&record.pending));
        members.any(|member| member.node == node)
            || self.plan.iter().flat_map(|plan| &plan.owners).any(|owners| owners.contains(&node))
    }
}
