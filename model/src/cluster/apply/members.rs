//! Applies the commands that drain a node, remove it permanently or set its weight.

use super::nodes::WEIGHT_MAX;
use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        configuration::Field,
        state::{ClusterState, Node, NodeState},
    },
    ids::{Incarnation, NodeId},
};

impl ClusterState {
    pub(super) fn drain(&mut self, index: u64, id: NodeId, cancel: bool) -> Outcome {
        let wanted = if cancel { NodeState::Active } else { NodeState::Leaving };
        let state = self.existing_node(id)?.state;
        if state == wanted {
            return Ok(Reply::Done);
        }
        if state == NodeState::Joining {
            return Err(Rejection::BadNode(format!("node {id} has not started yet, so it holds nothing")));
        }
        if !cancel && self.successors_of(id).is_empty() {
            return Err(Rejection::BadNode(format!(
                "node {id} is the last active one with a weight, so no other node could take its ranges"
            )));
        }
        self.change_state(index, id, wanted);
        Ok(Reply::Done)
    }

    pub(super) fn remove_node(&mut self, index: u64, id: NodeId, force: bool) -> Outcome {
        let node = self.existing_node(id)?;
        let (had_data, is_joining) = (node.incarnation.is_some(), node.state == NodeState::Joining);
        let only_here =
            self.range_ids().zip(&self.ranges).filter(|(_, record)| record.has_member(id) && record.in_sync.len() == 1);
        let last_replicas = only_here.filter(|(range, _)| self.standbys(*range).is_empty()).count()
            + self.standby_ranges(id).filter(|(range, _)| self.standbys(*range).len() == 1).count();
        let heirs = self.successors_of(id);
        if heirs.is_empty() && (last_replicas > 0 || !is_joining) {
            return Err(Rejection::BadNode(format!(
                "node {id} is the last active one with a weight; start another first"
            )));
        }
        if last_replicas > 0 && !force {
            return Err(Rejection::LastCopies { node: id, ranges: u32::try_from(last_replicas).unwrap_or(u32::MAX) });
        }
        self.change_state(index, id, NodeState::Gone);
        Ok(self.end_memberships(index, id, heirs.into_iter().cycle(), had_data).into())
    }

    pub(super) fn remove_replaced(&mut self, index: u64, id: NodeId, incarnation: Option<Incarnation>) -> Outcome {
        let is_wanted = self.maintenance.is_none() && self.cluster_value(Field::RemoveAfterS) > 0;
        if self.existing_node(id)?.incarnation != incarnation || !is_wanted || self.has_ranges(id) {
            return Err(Rejection::Outdated);
        }
        let reply = self.remove_node(index, id, false)?;
        self.removed_automatically.insert(id);
        Ok(reply)
    }

    pub(super) fn set_weight(&mut self, index: u64, id: NodeId, weight: Option<u32>) -> Outcome {
        let node = self.existing_node(id)?;
        let after = weight.unwrap_or(node.weight);
        if after > WEIGHT_MAX {
            return Err(Rejection::BadNode(format!("the weight {after} is above {WEIGHT_MAX}")));
        }
        if after == 0 && self.successors_of(id).is_empty() {
            return Err(Rejection::BadNode(format!("no active node besides {id} has a weight above 0")));
        }
        let affects_plan = node.state == NodeState::Active && node.weight() != after;
        if let Some(node) = self.nodes.get_mut(&id) {
            node.set_weight = weight;
        }
        if affects_plan {
            self.nodes_changed_at = index;
        }
        Ok(Reply::Done)
    }

    fn existing_node(&self, id: NodeId) -> Result<&Node, Rejection> {
        match self.nodes.get(&id) {
            None => Err(Rejection::UnknownNode(id)),
            Some(node) if node.state == NodeState::Gone => Err(Rejection::NodeGone(id)),
            Some(node) => Ok(node),
        }
    }

    fn change_state(&mut self, index: u64, id: NodeId, state: NodeState) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.state = state;
            self.nodes_changed_at = index;
        }
    }

    /// Returns the other active nodes with a weight above zero, which can take over the ranges of `id`. They are sorted
    /// by id.
    fn successors_of(&self, id: NodeId) -> Vec<NodeId> {
        let others = self.candidates().into_iter().filter(|other| other.id != id && other.weight > 0);
        others.map(|other| other.id).collect()
    }
}
