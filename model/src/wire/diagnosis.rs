//! The messages with which a router collects a node's findings for operators.

use serde::{Deserialize, Serialize};

use super::{MissCounts, Selection};
use crate::{NamespaceId, NodeId, RangeId, config::Backend, value::Kind};

/// The number of minutes, including the current one, that [`SpaceReads::recent`] covers.
pub const RECENT_MINUTES: u64 = 3;

/// A request for a [`Diagnosis`]. The parts that take time are optional.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagnosisRequest {
    /// Whether to fill in [`Diagnosis::spaces`].
    pub with_spaces: bool,
    /// Limits the spaces to those of one namespace.
    pub namespace: Option<NamespaceId>,
    /// Whether to fill in [`Diagnosis::warnings`].
    pub with_warnings: bool,
}

/// A node's findings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// Whether the node may serve.
    pub has_lease: bool,
    /// The warnings of the node's own health report.
    pub warnings: Vec<String>,
    /// The ranges that lost all replicas in the last hour, each with the Unix time of its last loss in milliseconds.
    pub losses: Vec<(RangeId, u64)>,
    /// The changes of the cluster in the last hour, each with its Unix time in milliseconds.
    pub events: Vec<(u64, ClusterEvent)>,
    /// The reads of each space that has been read.
    pub spaces: Vec<SpaceReads>,
    /// The microseconds per second that the node has recently worked for each namespace.
    pub busy: Vec<(NamespaceId, u64)>,
    /// The CPU time of the node's process.
    pub process: ProcessTimes,
}

/// A change of the cluster that may explain a change of its figures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClusterEvent {
    /// Other nodes took over all ranges that this node led.
    Failover(NodeId),
    /// A configuration, a quota or a cluster setting changed.
    ConfigurationChange,
}

/// The reads of one space on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReads {
    /// The space's namespace.
    pub namespace: NamespaceId,
    /// The space's backend.
    pub backend: Backend,
    /// The misses since the node started.
    pub misses: MissCounts,
    /// The hits and the misses of the last [`RECENT_MINUTES`].
    pub recent: (u64, u64),
    /// The hits and the misses in the rest of the last hour.
    pub earlier: (u64, u64),
}

/// The CPU time that a process has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessTimes {
    /// A random id of the process, so that nodes and routers which share a process are counted once.
    pub id: u64,
    /// The milliseconds in user mode.
    pub user_ms: u64,
    /// The milliseconds in the kernel.
    pub system_ms: u64,
}

/// A request for the largest records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargestKeysRequest<'a> {
    /// The records to look at.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The maximum number of keys to return.
    pub keys_max: u32,
}

/// The response to a [`LargestKeysRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargestKeysReply {
    /// The node's applied index.
    pub view: u64,
    /// The largest records, in descending order of size.
    pub keys: Vec<LargeKey>,
    /// The number of records that the node looked at.
    pub looked_at: u64,
    /// Whether the node ran out of time before it had seen all records.
    pub is_sample: bool,
    /// The ranges that were served in the requested epoch.
    pub done: Vec<RangeId>,
}

/// The description of a large record, without its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargeKey {
    /// The record's key.
    pub key: String,
    /// The bytes that the record counts against the memory limit.
    pub bytes: u64,
    /// The type of its value.
    pub kind: Kind,
    /// The remaining TTL in milliseconds, or `None` if the record does not expire.
    pub ttl_ms: Option<u64>,
    /// The number of hits.
    pub reads: u64,
}
