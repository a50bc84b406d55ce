//! The messages for leases. A lease is a node's right to serve, which the leader grants for a short time (rules L1 to
//! L10).

use serde::{Deserialize, Serialize};

use crate::{
    cluster::Change,
    ids::{Incarnation, NodeId},
};

/// A node's request for a lease. The leader grants it only after a majority has confirmed its leadership since the
/// request arrived (rule L2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewRequest {
    /// The requesting node.
    pub node: NodeId,
    /// The node's current incarnation.
    pub incarnation: Incarnation,
    /// The applied index of the state with which the node serves requests.
    pub data_plane_index: u64,
    /// The nodes whose data port this node has been unable to reach for two seconds.
    pub unreachable: Vec<NodeId>,
    /// Whether the node is shutting down. The leader then gives it no new roles and moves its primaries to other nodes.
    pub is_stopping: bool,
}

/// A [`RenewRequest`] with the additional fields that the leader needs for rules L9 and L10.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The request for the lease.
    pub renewal: RenewRequest,
    /// The number of times that this process has given up its lease voluntarily. It tells the leader which grants are
    /// void: the process ignores grants for requests that it sent before it last gave up (rule L10).
    pub given_up: u64,
    /// The time since the node last heard from this leader, in milliseconds.
    pub unheard_ms: u64,
    /// The replicas whose acknowledgements are holding up requests, in ranges of which this node is the primary. If
    /// such a replica has no lease, the leader removes it from the range (rule L9).
    pub waits_for: Vec<Change>,
}

impl From<RenewRequest> for LeaseRequest {
    /// Completes the request of a node that has nothing to report.
    fn from(renewal: RenewRequest) -> Self {
        Self { renewal, given_up: 0, unheard_ms: 0, waits_for: Vec::new() }
    }
}

/// The leader's response to a request for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewReply {
    /// The lease is granted. Its duration counts from the time at which the request was *sent*.
    Granted {
        /// The duration in milliseconds. The node subtracts 2 % to allow for clock drift.
        lease_ms: u32,
    },
    /// No lease was granted. The node should retry soon.
    Refused(LeaseRefusal),
}

/// The reason why a lease was not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseRefusal {
    /// The receiver is not the leader. It names the leader if it knows one.
    NotLeader(Option<NodeId>),
    /// No majority confirmed the leadership in time.
    NoMajority,
    /// The requesting incarnation is not the node's current one, or the node was removed.
    NotCurrent,
    /// The node must first apply the log up to this index, because that entry concerns it (rule L5).
    Behind(u64),
    /// The node is being removed from its ranges. The leader has proposed the removal (rule L4), or is about to propose
    /// it because other nodes cannot reach this node.
    Leaving,
    /// The node has not heard from the leader for so long that a grant would probably not reach it either. The leader
    /// returns this only for a [`LeaseRequest`].
    Unheard,
}

/// A new leader's request for the time since a voter last heard from an earlier leader. From the responses, the new
/// leader computes when the earlier leader's leases expire (rule L6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderSilenceRequest {
    /// The new leader's term.
    pub term: u64,
}

/// The response to a [`LeaderSilenceRequest`]: the time for which this voter has not confirmed any leader of an earlier
/// term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderSilenceReply {
    /// The milliseconds since the voter last accepted an append from an earlier term, or since it started if it has
    /// accepted none.
    pub silent_ms: u64,
}

/// The lease status of all nodes. The request is empty, and nodes other than the leader return `NoLeader`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasesReply {
    /// The status of each node that is not `Gone`.
    pub nodes: Vec<NodeLease>,
}

/// The lease status of one node, according to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLease {
    /// The node's id.
    pub node: NodeId,
    /// Whether the node's lease is still valid by the leader's clock.
    pub is_held: bool,
    /// The milliseconds since the node's last renewal, or since this leader was elected if there was none.
    pub since_ms: u64,
    /// Whether the node has reported that it is shutting down.
    pub is_stopping: bool,
}
