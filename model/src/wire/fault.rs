//! The errors that nodes return. They are typed, so that callers can react without parsing messages.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    cluster::Rejection,
    config::Backend,
    ids::{Epoch, FeatureLevel, NodeId},
};

/// The error of a call, or of one operation in it. Unless a variant says otherwise, the operation was definitely *not
/// applied*.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum Fault {
    /// The range is in a different epoch than the request assumed. The caller should fetch a state with an applied
    /// index of at least `view` and retry.
    #[error("the range has moved on to epoch {epoch}")]
    WrongEpoch {
        /// The range's epoch according to this node.
        epoch: Epoch,
        /// This node's applied index.
        view: u64,
    },
    /// This node is not the range's primary. The caller should fetch a state with an applied index of at least `view`
    /// and retry.
    #[error("this node is not the primary of the range")]
    NotPrimary {
        /// The primary according to this node.
        primary: Option<NodeId>,
        /// This node's applied index.
        view: u64,
    },
    /// The range's primary is changing, the range has a backlog, or the node is behind the request's view. The caller
    /// should retry until its deadline.
    #[error("the range is changing hands; try again")]
    Busy,
    /// It is unknown whether the operation was applied, because the node no longer has its result. Either the operation
    /// id is below the frame's `lowest_open`, or this is a retry and the range has lost its remembered results.
    #[error("it is unknown whether the operation was applied")]
    Unknown,
    /// The node has more requests than it can serve, and has shed this one. The caller should retry later.
    #[error("the node is overloaded")]
    Overloaded,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
    /// The item is too large ever to fit within the limits of its namespace and backend.
    #[error("the item needs {bytes} bytes; the limit of a node is {max}")]
    TooLarge {
        /// The bytes that would be charged to the item.
        bytes: u64,
        /// The limit that the item exceeds, in bytes.
        max: u64,
    },
    /// The namespace does not exist, or was removed.
    #[error("the namespace does not exist")]
    UnknownNamespace,
    /// The deadline expired. A write may have been applied.
    #[error("the deadline passed")]
    DeadlinePassed,
    /// There is no leader, or the leader could not reach a majority in time. A proposal may have been applied.
    #[error("the cluster has no leader that reaches a majority")]
    NoLeader,
    /// The state machine rejected the command.
    #[error("{0}")]
    Rejected(Rejection),
    /// The request is malformed or violates the protocol, which indicates a bug or a foreign client.
    #[error("malformed request")]
    Malformed,
    /// The connection reached a different cluster or node than the caller expected.
    #[error("another cluster or node than the one asked for")]
    WrongPeer,
    /// The request is not supported with this release, feature level, configuration or certificate. The string gives
    /// the reason.
    #[error("{0}")]
    Unsupported(String),
    /// The cluster is not formed yet.
    #[error("the cluster is not formed yet")]
    NotFormed,
    /// The results of earlier operations have filled the response. The caller should request fewer keys at once.
    #[error("the answer would be larger than {max} bytes; ask for fewer keys at once")]
    ReplyFull {
        /// The maximum size of a response, in bytes.
        max: u64,
    },
    /// The node has no lease, so it must not serve until the leader grants it a new one.
    #[error("the node holds no lease of the cluster's leader")]
    NoLease,
    /// This replica does not know whether the last write to the key was acknowledged. The primary can serve the read.
    #[error("this replica does not know yet whether the last write to the key was acknowledged")]
    NotCommitted,
    /// The range has fewer in-sync replicas than `min_in_sync` requires, so nothing was written.
    #[error("{have} replicas are in sync, but a write needs {need}")]
    NotEnoughCopies {
        /// The number of in-sync replicas.
        have: u8,
        /// The required number of in-sync replicas.
        need: u8,
    },
    /// The external backend is unavailable or rejected the operation. Nothing was changed.
    #[error("the backend {backend} is not available: {reason}")]
    BackendDown {
        /// The backend that failed.
        backend: Backend,
        /// The backend's error message, or the reason why the node did not contact it.
        reason: String,
    },
    /// The external backend did not respond. The operation may have been applied.
    #[error("the backend {backend} did not answer: {reason}")]
    BackendSilent {
        /// The backend that did not respond.
        backend: Backend,
        /// A description of the failure.
        reason: String,
    },
    /// The item exists, but its value cannot be decoded, for example because the encryption key is missing. It is not
    /// reported as a miss.
    #[error("the value cannot be read: {0}")]
    Unreadable(String),
    /// The item's value is missing from this replica's disk. The primary or another replica may still have it.
    #[error("the disk of this replica lost the item's value")]
    ValueLost,
    /// The write would exceed the namespace's quota, so nothing was changed.
    #[error("the namespace's quota of {0} is used up")]
    OverQuota(Allotted),
    /// The value is larger than the namespace's quota allows.
    #[error("the value is {bytes} bytes long; the namespace's quota allows {max}")]
    ValueTooLarge {
        /// The size of the value, in bytes.
        bytes: u64,
        /// The quota's maximum value size, in bytes.
        max: u64,
    },
    /// The namespace has used up its share of the node's claims, which the API calls leases. No claim was granted.
    #[error("the namespace has too many open leases on this node; store or release some, or let them expire")]
    TooManyLeases,
    /// A transaction holds the key. The operation can wait for its turn with [`PointOptions::waits`](super::PointOptions::waits).
    #[error("a transaction holds the key")]
    Held,
    /// The transaction has lost its hold on the key, or cannot get one at the moment. It must restart.
    #[error("the transaction lost its hold on a key")]
    HoldLost,
    /// The program exceeds the node's limits for one program, so the router must run it.
    #[error("the command is too large for the node to run")]
    RunInRouter,
    /// The key's value is in an external backend, where the cluster's feature level supports no programs and holds.
    #[error("the key is kept by a backend, not in memory alone")]
    NotInMemory,
    /// An earlier attempt *has applied* the program, but its reply was too large to keep for a retry.
    #[error("the command was applied, but its reply was lost and was too large to keep for a retry")]
    ReplyLost,
    /// The change would make a hash, set, sorted set or list exceed the size limit for structures.
    #[error("the structure would have {bytes} bytes; a hash, set, sorted set or list may have {max}")]
    StructureTooLarge {
        /// The size that the structure would have after the change, in bytes.
        bytes: u64,
        /// The maximum size of a structure, in bytes.
        max: u64,
    },
    /// The transaction's writes are together too large ever to fit on one of the nodes.
    #[error(
        "the transaction needs more {what} than a node may hold: at least {needed}, where the limit is {max}; split it, or send its writes as a batch or a plain pipeline"
    )]
    TransactionTooLarge {
        /// Whether `needed` and `max` count items or bytes.
        what: Allotted,
        /// The amount that the transaction's writes would take on that node.
        needed: u64,
        /// The limit that the writes exceed.
        max: u64,
    },
    /// The write does not fit within a limit, and nothing can be evicted for it.
    #[error("the node's memory is full of items that it cannot evict")]
    NoRoom,
    /// The write does not fit within a limit until other nodes have evicted. The caller should retry until its deadline.
    #[error("the node's memory is full, and other nodes have not made room yet")]
    MakingRoom,
    /// Too many write-behind items wait for their backend.
    #[error("the write-behind queue is full, because the backend is down or too slow")]
    BacklogFull,
    /// The operation has waited for its key in vain, because earlier ones were still waiting for the backend.
    #[error("earlier requests are still waiting for the backend")]
    BehindSlowBackend,
    /// The operation belongs to a pipeline whose time ran out before it began. The caller should send it with a new deadline.
    #[error("the time ran out before the command began")]
    OutOfTime,
}

/// The resource that a quota or limit restricts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Allotted {
    /// The number of items.
    Items,
    /// The bytes charged to items.
    Memory,
}

impl fmt::Display for Allotted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Items => "items",
            Self::Memory => "memory",
        })
    }
}

impl Fault {
    /// Returns whether the node declined to run a program, which means that the router must run the program itself.
    /// Later operations on the same key in the request must wait until the router has done so.
    pub const fn is_declined(&self) -> bool {
        matches!(self, Self::RunInRouter | Self::NotInMemory | Self::ReplyFull { .. } | Self::OutOfTime)
    }

    /// Returns whether a write was refused only because it found no room in memory.
    pub const fn lacks_room(&self) -> bool {
        matches!(self, Self::NoRoom | Self::MakingRoom)
    }

    /// Replaces a fault that a caller at this level does not know by the one to which it reacts in the same way.
    pub fn translate_for(&mut self, level: FeatureLevel) {
        *self = match self {
            _ if level >= FeatureLevel::DISTINCT_FAULTS => return,
            Self::NoRoom | Self::BacklogFull | Self::BehindSlowBackend => Self::Overloaded,
            Self::MakingRoom => Self::Busy,
            Self::OutOfTime => Self::ReplyFull { max: super::REPLY_BYTES_MAX as u64 },
            _ => return,
        };
    }

    /// Returns whether this attempt was definitely not applied and a retry may succeed.
    pub const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::WrongEpoch { .. }
                | Self::NotPrimary { .. }
                | Self::Busy
                | Self::Held
                | Self::Overloaded
                | Self::NoRoom
                | Self::MakingRoom
                | Self::BacklogFull
                | Self::BehindSlowBackend
                | Self::ShuttingDown
                | Self::NoLease
                | Self::NotCommitted
                | Self::ValueLost
                | Self::NotEnoughCopies { .. }
        )
    }
}
