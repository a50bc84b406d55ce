//! Computes the plan for the current set of nodes.

use std::collections::BTreeSet;

use super::state::{ClusterState, NodeState};
use crate::{
    ids::{FeatureLevel, NodeId},
    ring::{Candidate, Placement, place, place_across_zones, quotas},
};

impl ClusterState {
    /// Returns the active nodes, on which ranges may be placed.
    pub fn candidates(&self) -> Vec<Candidate> {
        self.candidates_without(&BTreeSet::new())
    }

    /// Returns the active nodes except those in `absent`, which have been down for too long.
    pub fn candidates_without(&self, absent: &BTreeSet<NodeId>) -> Vec<Candidate> {
        let able = self.nodes.iter().filter(|(id, node)| node.state == NodeState::Active && !absent.contains(id));
        able.map(|(id, node)| Candidate { id: *id, weight: node.weight(), zone: node.zone.clone() }).collect()
    }

    /// Computes a placement for the active nodes that differs as little as possible from the stored plan. If no node
    /// can hold ranges, the ranges in the result have no replicas, and the result must not be proposed.
    pub fn target(&self) -> Placement {
        self.target_without(&BTreeSet::new())
    }

    /// Like [`target`](Self::target), but leaves out the nodes in `absent`, which have been down for too long.
    pub fn target_without(&self, absent: &BTreeSet<NodeId>) -> Placement {
        let replicas = usize::from(self.settings.replication_factor);
        let previous = self.plan.as_ref().map(|plan| plan.owners.as_slice());
        let place = if self.level >= FeatureLevel::ZONE_SAFE_PLANS { place_across_zones } else { place };
        place(&self.candidates_without(absent), self.range_bits, replicas, self.hash_seed, previous)
    }

    /// Returns whether the plan has more than two replicas, and yet leaves more ranges to one zone than a plan with two
    /// would have to.
    pub(super) fn is_plan_less_safe_than_two_replicas(&self) -> bool {
        let Some(plan) = self.plan.as_ref().filter(|_| self.settings.replication_factor > 2) else { return false };
        let mut nodes = self.candidates_without(&plan.absent);
        nodes.retain(|node| node.weight > 0);
        let ranges = plan.owners.len() as u64;
        let quotas = quotas(&Vec::from_iter(nodes.iter().map(|node| node.weight)), ranges, 2);
        let zones: BTreeSet<&str> = nodes.iter().map(|node| node.zone.as_str()).collect();
        zones.into_iter().any(|zone| {
            let is_inside = |id: &NodeId| self.nodes.get(id).is_some_and(|node| node.zone == zone);
            let confined = plan.owners.iter().filter(|owners| owners.iter().all(is_inside)).count() as u64;
            let outside = nodes.iter().zip(&quotas).filter(|(node, _)| node.zone != zone);
            confined > ranges.saturating_sub(outside.map(|(_, quota)| quota.members_cap).sum())
        })
    }
}

#[cfg(test)]
mod tests;
