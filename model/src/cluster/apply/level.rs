//! Applies `RaiseLevel`, which raises the cluster's feature level.

use crate::{
    cluster::{
        command::Reply,
        state::{ClusterState, NodeState},
    },
    ids::{FeatureLevel, Incarnation, NodeId},
};

impl ClusterState {
    /// Raises the level, unless a node has joined, left or restarted since the proposal was made, because that node may
    /// run a different release.
    pub(super) fn raise_level(&mut self, index: u64, level: FeatureLevel, nodes: &[(NodeId, Incarnation)]) -> Reply {
        let living = self.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone);
        let is_same = living.filter_map(|(id, node)| Some((*id, node.incarnation?))).eq(nodes.iter().copied());
        if !is_same || level <= self.level {
            return Reply::Moved(0);
        }
        if level >= FeatureLevel::FOUNDING_DEFAULTS && self.is_new() {
            self.complete_founding(index);
        }
        self.level = level;
        Reply::Moved(1)
    }
}
