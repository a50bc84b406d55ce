//! A snapshot of all nodes' leases, from which the leader decides what to propose.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    Incarnation, NodeId,
    cluster::{Change, ClusterState, Member, NodeState, RangeRecord},
    wire::{LeasesReply, NodeLease},
};

/// The lease status of every node that has started and was not removed, at one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leases {
    /// The status of each node.
    pub nodes: BTreeMap<NodeId, Standing>,
    /// Whether all leases of earlier leaders have certainly ended, so that nodes without a lease may be removed (rule
    /// L6).
    pub may_remove: bool,
    /// The milliseconds since this leader took office, last resumed from a pause, or saw maintenance mode end.
    pub led_ms: u64,
    /// The previous leader, if it fell silent and has not requested a lease from this leader. Set only during the wait
    /// of rule L6.
    pub missing: Option<NodeId>,
}

/// The lease status of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The node's current incarnation.
    pub incarnation: Incarnation,
    /// Whether a lease from this leader is still valid on the leader's clock. Such a node counts as alive.
    pub holds: bool,
    /// Whether the node might hold a lease from any leader, and so might be serving. It must not be removed while this
    /// is true (rule L1).
    pub may_hold: bool,
    /// Whether the node has reported that it is shutting down.
    pub is_stopping: bool,
    /// The milliseconds for which the node has certainly had no lease, or `None` while it may hold one. The time before
    /// the start of [`Leases::led_ms`] is not counted.
    pub down_ms: Option<u64>,
    /// The milliseconds since the node's last granted request arrived, or since this leader took office if there was
    /// none.
    pub since_ms: u64,
    /// The nodes that this node reports as unreachable.
    pub unreachable: BTreeSet<NodeId>,
    /// The members that this node, as a primary, is waiting for and wants excluded (rule L9).
    pub waits_for: Vec<Change>,
    /// Whether the node has requested a lease from this leader.
    pub has_asked: bool,
    /// Whether the partition arbiter refuses the node a lease, because it and a node that shares a range with it cannot
    /// reach each other.
    pub is_cut_off: bool,
}

impl Leases {
    /// Returns whether the node is alive, which means that it has a valid lease from this leader.
    pub fn holds(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|standing| standing.holds)
    }

    /// Returns whether the node might hold a lease from any leader, and so might be serving.
    pub fn may_hold(&self, node: NodeId) -> bool {
        !self.may_remove || self.nodes.get(&node).is_some_and(|standing| standing.may_hold)
    }

    /// Returns for how many milliseconds the node has certainly had no lease, or `None` while it may hold one. A node
    /// that has never started counts as down for [`led_ms`](Self::led_ms).
    pub fn down_ms(&self, node: NodeId) -> Option<u64> {
        match self.nodes.get(&node) {
            Some(standing) => standing.down_ms,
            None if self.may_remove => Some(self.led_ms),
            None => None,
        }
    }

    /// Returns whether the node is alive and is not shutting down.
    pub fn stays(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|standing| standing.holds && !standing.is_stopping)
    }

    /// Returns whether the node has reported that it is shutting down.
    pub fn is_stopping(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|standing| standing.is_stopping)
    }

    /// Returns whether the node has requested a lease from this leader.
    pub fn has_asked(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|standing| standing.has_asked)
    }

    /// Returns whether `by` reports that it cannot reach `node`.
    pub fn is_unreachable(&self, node: NodeId, by: NodeId) -> bool {
        self.nodes.get(&by).is_some_and(|standing| standing.unreachable.contains(&node))
    }

    /// Returns the incarnations that have a valid lease from this leader.
    pub fn alive(&self) -> Vec<(NodeId, Incarnation)> {
        let holders = self.nodes.iter().filter(|(_, standing)| standing.holds);
        holders.map(|(id, standing)| (*id, standing.incarnation)).collect()
    }

    /// Counts the ranges of which `node` is the only in-sync member that may be serving. The other members may be
    /// listed but down (rule L9).
    pub fn last_living(&self, node: NodeId, state: &ClusterState) -> u32 {
        let is_last = |record: &&RangeRecord| {
            let lives = |member: &Member| self.may_hold(member.node);
            let (this, others): (Vec<&Member>, Vec<&Member>) =
                record.in_sync.iter().partition(|member| member.node == node);
            this.into_iter().any(lives) && !others.into_iter().any(lives)
        };
        u32::try_from(state.ranges.iter().filter(is_last).count()).unwrap_or(u32::MAX)
    }

    /// Builds the response to a `Leases` request. A node is listed as a holder if it may hold a lease; a node that has
    /// never started is listed as holding no lease.
    pub fn reply(&self, state: &ClusterState) -> LeasesReply {
        let living = state.nodes.iter().filter(|(_, node)| node.state != NodeState::Gone);
        let nodes = living.map(|(id, _)| match self.nodes.get(id) {
            Some(standing) => NodeLease {
                node: *id,
                is_held: standing.may_hold,
                since_ms: standing.since_ms,
                is_stopping: standing.is_stopping,
            },
            None => NodeLease { node: *id, is_held: false, since_ms: 0, is_stopping: false },
        });
        LeasesReply { nodes: nodes.collect() }
    }
}
