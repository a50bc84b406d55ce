//! A node's replica counts and the progress of its fills, which are shown to operators.

use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, RangeId};

/// The response to `Method::Progress`, whose request is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressReply {
    /// The applied index of the state with which the node serves requests.
    pub view: u64,
    /// Whether the node holds a lease.
    pub has_lease: bool,
    /// The number of ranges that the node serves as primary.
    pub primaries: u32,
    /// The number of ranges of which the node is the new primary, but which it is still taking over.
    pub taking_over: u32,
    /// The number of ranges of which the node is an in-sync replica.
    pub copies: u32,
    /// The number of ranges of which the node is a pending member.
    pub pending: u32,
    /// The number of writes since the node started that it acknowledged as the only replica, although the replication
    /// factor is higher.
    pub single_copy_writes: u64,
    /// The fills that the node is currently sending.
    pub fills: Vec<Fill>,
    /// The totals of the fills that the node has sent since it started.
    pub filled: Filled,
}

/// The progress of one fill, which transfers a range's records to a pending member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fill {
    /// The range that is being transferred.
    pub range: RangeId,
    /// The pending member that receives the records.
    pub to: NodeId,
    /// The number of records that the pending member has acknowledged.
    pub records: u64,
    /// The approximate number of records in the range.
    pub records_total: u64,
    /// The number of bytes that the pending member has acknowledged.
    pub bytes: u64,
    /// The time since the fill began, in milliseconds.
    pub elapsed_ms: u64,
}

/// The totals of a node's fills.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filled {
    /// The number of completed fills.
    pub ranges: u64,
    /// The number of records sent.
    pub records: u64,
    /// The number of bytes sent.
    pub bytes: u64,
}
