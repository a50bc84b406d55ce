//! Computes the plan for the current set of nodes.

use std::collections::BTreeSet;

use super::state::{ClusterState, NodeState};
use crate::{
    ids::NodeId,
    ring::{Candidate, Placement, place},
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
        place(&self.candidates_without(absent), self.range_bits, replicas, self.hash_seed, previous)
    }
}

#[cfg(test)]
mod tests;
