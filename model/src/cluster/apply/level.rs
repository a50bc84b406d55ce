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
        if level >= FeatureLevel::FOUNDING_DEFAULTS && self.level < FeatureLevel::FOUNDING_DEFAULTS && self.is_new() {
            self.complete_founding(index);
        }
        let gains_safe_plans = self.level < FeatureLevel::ZONE_SAFE_PLANS && level >= FeatureLevel::ZONE_SAFE_PLANS;
        if gains_safe_plans && self.is_plan_less_safe_than_two_replicas() {
            self.nodes_changed_at = index;
        }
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
