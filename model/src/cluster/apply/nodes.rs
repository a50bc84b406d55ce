//! Applies the registration and the start of a node, including restarts and wiped data folders.

use std::iter;

use super::loss::Retained;
use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        start_token::Starts,
        state::{Addresses, ClusterState, Node, NodeState},
    },
    fail_point::FailPoint,
    ids::{Incarnation, NodeId},
};

/// The default weight of a node.
pub const WEIGHT_PLAIN: u32 = 100;
/// The maximum weight of a node, 100 times the default. It is limited because the number of a node's points on the hash
/// ring grows with its weight. A weight of 0 is valid and gives the node no ranges.
pub const WEIGHT_MAX: u32 = 10_000;
/// The maximum length of a zone's name, in bytes.
pub const ZONE_BYTES_MAX: usize = 64;

impl Node {
    /// Creates a node that is registered but has not started yet.
    pub(super) fn new(birth: u64, addresses: &Addresses, zone: &str, weight: u32) -> Self {
        Self {
            birth,
            boot: 0,
            incarnation: None,
            addresses: addresses.clone(),
            zone: zone.to_owned(),
            weight,
            state: NodeState::Joining,
            touched_at: 0,
            set_weight: None,
        }
    }
}

impl ClusterState {
    pub(super) fn register(
        &mut self,
        index: u64,
        birth: u64,
        addresses: &Addresses,
        zone: &str,
        weight: u32,
    ) -> Outcome {
        check_zone_and_weight(zone, weight)?;
        if let Some((&id, node)) = self.nodes.iter().find(|(_, node)| node.birth == birth) {
            if node.state == NodeState::Gone {
                return Err(Rejection::NodeGone(id));
            }
            return Ok(Reply::Registered(id, self.replaced_by(id)));
        }
        let id = NodeId(self.next_node);
        self.next_node += 1;
        let wiped = self.node_at(&addresses.rpc);
        self.nodes.insert(id, Node::new(birth, addresses, zone, weight));
        if let Some(wiped) = wiped {
            self.replace_wiped(index, wiped, id);
        }
        Ok(Reply::Registered(id, wiped))
    }

    pub(super) fn note_start(&mut self, id: NodeId, birth: u64, starts: &Starts) -> Outcome {
        let (node, known) = (self.starting_node(id, birth)?, self.starts.get(&id).copied());
        let token = starts.latest().ok_or_else(|| Rejection::BadNode("its start has no token".to_owned()))?;
        if token.is_renewed() {
            // A delayed renewal must replace neither a later one nor the token of the next start.
            if token.boot == node.boot && known.is_none_or(|known| known.boot < token.boot || token.covers(known)) {
                self.starts.insert(id, token);
            }
            return Ok(Reply::Done);
        }
        if self.is_outdated_folder(id, starts) {
            return Err(Rejection::OldStart(id));
        }
        self.starts.insert(id, token);
        Ok(Reply::Done)
    }

    /// Returns whether a starting node's tokens prove that its data folder is an outdated copy (rule C8).
    pub fn is_outdated_folder(&self, id: NodeId, starts: &Starts) -> bool {
        let (Some(node), Some(token)) = (self.nodes.get(&id), starts.latest()) else { return false };
        let known = self.starts.get(&id).copied();
        let is_retry = known == Some(token);
        !is_retry && (token.boot <= node.boot || known.is_some_and(|known| starts.has_missed(known)))
    }

    /// Returns the node that has this id and data folder, unless it was removed.
    fn starting_node(&self, id: NodeId, birth: u64) -> Result<&Node, Rejection> {
        let node = self.nodes.get(&id).filter(|node| node.birth == birth).ok_or(Rejection::UnknownNode(id))?;
        if node.state == NodeState::Gone { Err(Rejection::NodeGone(id)) } else { Ok(node) }
    }

    pub(super) fn start_node(
        &mut self,
        index: u64,
        id: NodeId,
        (birth, boot): (u64, u64),
        (addresses, zone, weight): (&Addresses, &str, u32),
        mut retained: Retained<'_>,
    ) -> Outcome {
        check_zone_and_weight(zone, weight)?;
        let node = self.starting_node(id, birth)?;
        let known = (node.boot, node.incarnation);
        match known {
            (newest, _) if boot < newest => return Err(Rejection::OldStart(id)),
            (newest, Some(incarnation)) if boot == newest => return Ok(Reply::Started(incarnation)),
            _ => {}
        }
        self.check_start(id, boot)?;
        let Some(node) = self.nodes.get_mut(&id) else { return Err(Rejection::UnknownNode(id)) };
        // A restart does not cancel a drain.
        let state = if node.state == NodeState::Leaving { NodeState::Leaving } else { NodeState::Active };
        let old_inputs = plan_inputs(node);
        node.boot = boot;
        node.incarnation = Some(Incarnation(index));
        node.addresses = addresses.clone();
        node.zone = zone.to_owned();
        node.weight = weight;
        node.state = state;
        if old_inputs != plan_inputs(node) {
            self.nodes_changed_at = index;
        }
        // The file is void if another incarnation has started since it was written, because that one may have
        // acknowledged writes.
        retained.saved = retained.saved.filter(|saved| known.0 <= saved.boot || FailPoint::ReuseSavedRanges.is_set());
        // The memberships that were not saved end. That counts as data loss only if the node has run before. If it
        // replaces a wiped node, that loss was already counted at its registration.
        self.end_unsaved_memberships(index, (id, retained), iter::repeat(id), known.1.is_some());
        Ok(Reply::Started(Incarnation(index)))
    }

    /// Returns the node that is registered at this RPC address and is not `Gone`. An empty address matches no node.
    fn node_at(&self, rpc: &str) -> Option<NodeId> {
        let is_here = |node: &Node| node.state != NodeState::Gone && node.addresses.rpc == rpc;
        self.nodes.iter().find(|(_, node)| !rpc.is_empty() && is_here(node)).map(|(id, _)| *id)
    }

    /// Returns the wiped node that `id` replaced, so that a repeated registration gets the same result as the first.
    fn replaced_by(&self, id: NodeId) -> Option<NodeId> {
        let rpc = self.nodes.get(&id).map(|node| node.addresses.rpc.as_str()).filter(|rpc| !rpc.is_empty())?;
        let is_predecessor = |node: &Node| node.state == NodeState::Gone && node.addresses.rpc == rpc;
        self.nodes.range(..id).rev().find(|(_, node)| is_predecessor(node)).map(|(id, _)| *id)
    }

    fn replace_wiped(&mut self, index: u64, wiped: NodeId, heir: NodeId) {
        let Some(node) = self.nodes.get_mut(&wiped) else { return };
        let had_data = node.incarnation.is_some();
        // Mark the plan as outdated, so that the leader replaces the wiped node's replicas. Do so for a draining node
        // too, because `CancelMoves` may have left it in the plan.
        if node.state != NodeState::Joining {
            self.nodes_changed_at = index;
        }
        node.state = NodeState::Gone;
        self.end_memberships(index, wiped, iter::repeat(heir), had_data);
    }
}

/// Returns the node's zone and weight, on which the plan depends, or `None` if the node is not active.
fn plan_inputs(node: &Node) -> Option<(String, u32)> {
    (node.state == NodeState::Active).then(|| (node.zone.clone(), node.weight()))
}

fn check_zone_and_weight(zone: &str, weight: u32) -> Result<(), Rejection> {
    if zone.len() > ZONE_BYTES_MAX {
        return Err(Rejection::BadNode(format!("the zone's name is longer than {ZONE_BYTES_MAX} bytes")));
    }
    if weight > WEIGHT_MAX {
        return Err(Rejection::BadNode(format!("the weight {weight} is above {WEIGHT_MAX}")));
    }
    Ok(())
}
