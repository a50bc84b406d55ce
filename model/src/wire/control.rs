//! The messages of the control channel for bootstrap, proposals and following the cluster state. openraft's own
//! messages are defined elsewhere.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{fault::Fault, watch};
use crate::{
    cluster::{Addresses, AuditEntry, ClusterState, Past, Proposal, Reply, Revision},
    ids::{ClusterId, FeatureLevel, NodeId},
};

/// A seed's request that another seed take part in forming `cluster`.
///
/// Forming a cluster needs the consent of *every* seed in the list, and a seed durably consents to only one cluster. So
/// two clusters can never form from one list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsentRequest {
    /// The id of the cluster to be formed.
    pub cluster: ClusterId,
    /// The sorted RPC addresses (`host:port`) of all seeds. The receiver rejects a list that differs from its own.
    pub seeds: Vec<String>,
    /// The random id of the sender's data folder.
    pub birth: u64,
}

/// The response to a [`ConsentRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConsentReply {
    /// The seed has durably agreed to form this cluster and no other.
    Granted {
        /// The random id of the seed's data folder.
        birth: u64,
        /// The seed's network addresses.
        addresses: Addresses,
    },
    /// The seed already belongs to a cluster, which the sender should join instead.
    Member {
        /// The cluster that the seed belongs to.
        cluster: ClusterId,
    },
    /// The seed was started with a different list of seeds.
    OtherSeeds {
        /// The list with which the responding seed was started.
        seeds: Vec<String>,
    },
}

/// An entry of an [`AddressBook`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// The node's id.
    pub node: NodeId,
    /// The number of times that the node has started. An entry with a higher count has newer addresses.
    pub boot: u64,
    /// The node's network addresses.
    pub addresses: Addresses,
}

/// The addresses of all nodes that a node knows of.
pub type AddressBook = Vec<KnownNode>;

/// A request with which a node introduces itself to a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnounceRequest {
    /// The sender's cluster, or zero if it has not joined one.
    pub cluster: ClusterId,
    /// The sender's id and addresses, or `None` if it has no id yet.
    pub me: Option<KnownNode>,
}

/// The response to an [`AnnounceRequest`], with the peer's knowledge of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnounceReply {
    /// The peer's cluster, or zero if it has not joined one.
    pub cluster: ClusterId,
    /// The peer's id, or `None` if it has no id yet.
    pub node: Option<NodeId>,
    /// The leader, if the peer knows of one.
    pub leader: Option<NodeId>,
    /// The addresses of the nodes that the peer knows of.
    pub book: AddressBook,
}

/// A request to apply a command. Any node accepts it and forwards it to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposeRequest {
    /// The command and the id that deduplicates it.
    pub proposal: Proposal,
    /// The time for which the caller waits for the result, in milliseconds.
    pub timeout_ms: u32,
    /// The number of times that the request has been forwarded, at most 3.
    pub hops: u8,
}

/// The response to a [`ProposeRequest`], sent after the leader has committed and applied the command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposeReply {
    /// The command's log index.
    pub index: u64,
    /// The state machine's result.
    pub outcome: Result<Reply, Fault>,
}

/// A state poll: a long poll for a cluster state that is newer than the caller's. It is unrelated to Redis' `WATCH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchRequest {
    /// The applied index of the caller's state, or 0 if it has none.
    pub since: u64,
    /// The maximum time to wait for a newer state, in milliseconds.
    pub timeout_ms: u32,
}

/// The response to a state poll ([`WatchRequest`]).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "watch::Written")]
pub struct WatchReply {
    /// The node's cluster state, or `None` if no newer state appeared before the timeout.
    pub state: Option<Box<ClusterState>>,
    /// The Raft status of the responding node.
    pub status: NodeStatus,
}

/// The Raft status of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's own id, if it has one.
    pub node: Option<NodeId>,
    /// The leader, if the node has heard from it within the election timeout.
    pub leader: Option<NodeId>,
    /// The node's current Raft term.
    pub term: u64,
    /// The index of the last entry in the node's log.
    pub last_log: u64,
    /// The index of the last applied entry, including entries that are not commands.
    pub applied: u64,
    /// The voters in the effective Raft membership.
    pub voters: Vec<NodeId>,
    /// The learners in the effective Raft membership.
    pub learners: Vec<NodeId>,
}

/// A node's knowledge of what holds the feature level back, and of the nodes that are below it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelReport {
    /// Whether a setting of this node keeps the level from rising to that of its release.
    pub holds_level: bool,
    /// The levels of the running nodes that are refused because their release is too old, by RPC address.
    pub refused: BTreeMap<String, FeatureLevel>,
}

/// A request that waits until the node has applied log entry `index` and serves requests according to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BarrierRequest {
    /// The log index of the command to wait for.
    pub index: u64,
    /// The maximum time to wait, in milliseconds.
    pub timeout_ms: u32,
}

/// The response to a [`BarrierRequest`], sent once the node has applied the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BarrierReply {
    /// The node's applied index.
    pub view: u64,
}

/// A request for a page of the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRequest {
    /// The caller's applied index. The node first waits until it has applied this index too.
    pub view: u64,
    /// An exclusive upper bound on the log index of the returned entries.
    pub before: u64,
    /// The maximum number of entries to return.
    pub entries_max: u32,
    /// The maximum time to wait for the node to reach `view`, in milliseconds.
    pub timeout_ms: u32,
}

/// A page of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditReply {
    /// The entries, newest first.
    pub entries: Vec<Arc<AuditEntry>>,
    /// The number of entries in the whole audit log.
    pub total: u64,
}

/// A request for a page of the configuration's history, and optionally for the configuration at one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRequest {
    /// The caller's applied index. The node first waits until it has applied this index too.
    pub view: u64,
    /// The maximum time to wait for the node to reach `view`, in milliseconds.
    pub timeout_ms: u32,
    /// An exclusive upper bound on the numbers of the returned revisions.
    pub before: u64,
    /// The maximum number of revisions to return. The page ends earlier if they are large.
    pub revisions_max: u32,
    /// The revision whose configuration is wanted.
    pub at: Option<u64>,
}

/// A page of the configuration's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryReply {
    /// The number of the revision that is in force in the caller's view.
    pub current: u64,
    /// The lowest revision number whose configuration is still known.
    pub oldest: u64,
    /// The revisions, newest first.
    pub revisions: Vec<Arc<Revision>>,
    /// The configuration at the requested revision, if it is known.
    pub past: Option<Past>,
}

impl HistoryRequest {
    /// The size of revisions after which a page ends.
    const PAGE_BYTES: usize = 1 << 20;

    /// Builds the response from a node's state.
    pub fn answer(&self, state: &ClusterState) -> HistoryReply {
        let mut bytes = 0;
        let page =
            state.history.newest_first().filter(|revision| revision.number < self.before).take_while(|revision| {
                let has_room = bytes < Self::PAGE_BYTES;
                bytes += revision.bytes();
                has_room
            });
        HistoryReply {
            current: state.history.number_at(self.view),
            oldest: state.history.oldest(),
            revisions: page.take(self.revisions_max as usize).cloned().collect(),
            past: self.at.and_then(|number| state.configuration_at(number)),
        }
    }
}
