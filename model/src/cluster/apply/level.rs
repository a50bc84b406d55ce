//! Applies `RaiseLevel`, which raises the cluster's feature level.

use crate::{
    cluster::{
        command::Reply,
        state::{ClusterState, NodeState},
    },
    ids::{FeatureLevel, Incarnation, NodeId},
};

impl ClusterState {
    /// Returns the nodes that have started and are not gone, with their incarnations.
    pub fn started_nodes(&self) -> Vec<(NodeId, Incarnation)> {
        let living = self.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone);
        living.filter_map(|(id, node)| Some((*id, node.incarnation?))).collect()
    }

    /// Raises the level, unless a node has joined, left or restarted since the proposal was made, because that node may
    /// run a different release.
    pub(super) fn raise_level(&mut self, index: u64, level: FeatureLevel, nodes: &[(NodeId, Incarnation)]) -> Reply {
        if self.started_nodes() != nodes || level <= self.level {
            return Reply::Moved(0);
        }
        self.pass_level_7(index, level);
        if level >= FeatureLevel::COVERING_FIELDS && !self.has_covering_fields() {
            self.raise_to_covering_fields(index);
        }
        if level >= FeatureLevel::REVOKED_KEYS {
            self.note_audited_revocations();
        }
        self.level = level;
        Reply::Moved(1)
    }
}
