//! The state that a node keeps as the range's primary, and drops when it loses that role.

use crate::{
    ids::{Epoch, Generation, KEYS_MAX, KeySet, MembershipId, NODES_MAX, NodeId, NodeSet, OpSet, Position, Version},
    record::Record,
};

/// The phase of a primary's takeover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The node is not the primary.
    #[default]
    Closed,
    /// The primary is waiting for promises (rule C2).
    Asking,
    /// The primary has all promises, and is sending each member the effects that it lacks.
    Streaming,
    /// The primary accepts operations.
    Open,
}

/// The primary's state for the fill of the pending replica (rule C1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fill {
    /// The replica that is being filled.
    pub node: NodeId,
    /// The replica's membership.
    pub membership: MembershipId,
    /// The position after which the replica's history begins.
    pub start: Position,
    /// The number of keys that the replica has acknowledged.
    pub filled: u8,
    /// Whether writes already wait for this replica's acknowledgement.
    pub in_ack_set: bool,
    /// Whether the replica's promotion has been proposed.
    pub is_proposed: bool,
}

/// An invalidation in progress (rule O2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sweep {
    /// The generation in which the invalidation began.
    pub generation: Generation,
    /// The keys whose removal has not been sent yet.
    pub to_remove: KeySet,
    /// For each key, the newest version that the invalidation covers. Once it is acknowledged, no read may return that
    /// version or an older one. Zero if the key had no value.
    pub named: [Version; KEYS_MAX],
    /// The position that must be committed before the invalidation is acknowledged.
    pub until: Position,
}

/// A node's state as a primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Primary {
    /// The phase of the takeover.
    pub phase: Phase,
    /// The epoch in which the node is the primary.
    pub epoch: Epoch,
    /// The other members that must acknowledge each effect.
    pub ack_set: NodeSet,
    /// For each member, the last position that it has acknowledged in this epoch.
    pub acked: [Position; NODES_MAX],
    /// The members that have promised to reject older epochs. Used only in the `Asking` phase.
    pub promised_by: NodeSet,
    /// The committed record of each key, which is what readers see. A real node keeps the previous record with each
    /// effect of its tail instead.
    pub shown: [Record; KEYS_MAX],
    /// The operations that the primary has rejected in this epoch.
    pub refused: OpSet,
    /// The fill in progress, if any.
    pub feed: Option<Fill>,
    /// The replica that has been asked to retire (rule C3).
    pub retiring: Option<NodeId>,
}

impl Primary {
    /// Returns whether the node is the primary of `epoch`.
    pub fn leads(&self, epoch: Epoch) -> bool {
        self.phase != Phase::Closed && self.epoch == epoch
    }

    /// Returns whether the primary accepts operations.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Returns the nodes that receive effects: the members that must acknowledge them, and the replica that is being
    /// filled.
    pub fn audience(&self) -> NodeSet {
        match self.feed {
            Some(feed) => self.ack_set.with(feed.node),
            None => self.ack_set,
        }
    }

    /// Returns the last position that a member has acknowledged.
    pub(crate) fn acked_by(&self, node: NodeId) -> Position {
        self.acked[node.at()]
    }

    /// Returns the last position that all members in `ack_set` have acknowledged, capped at the primary's own `last`.
    pub fn acknowledged(&self, last: Position) -> Position {
        self.ack_set.iter().map(|member| self.acked_by(member)).fold(last, Position::min)
    }
}

impl Fill {
    /// Creates a fill that begins after position `start`.
    pub fn starting_at(node: NodeId, membership: MembershipId, start: Position) -> Self {
        Self { node, membership, start, filled: 0, in_ack_set: false, is_proposed: false }
    }
}
