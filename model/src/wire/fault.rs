//! Why a node did not do what it was asked: typed, so that the caller can react without reading text.

use std::{borrow::Cow, fmt};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    cluster::Rejection,
    config::Backend,
    ids::{Epoch, FeatureLevel, NodeId},
};

/// Why a call or one operation of it failed. Unless said otherwise, the operation was surely *not applied*.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum Fault {
    /// The range has another epoch than the request assumed; fetch a state of at least `view` and try again.
    #[error("the range has moved on to epoch {epoch}")]
    WrongEpoch {
        /// The epoch at this node.
        epoch: Epoch,
        /// `applied` of this node's state.
        view: u64,
    },
    /// This node is not the range's primary; fetch a state of at least `view` and try again.
    #[error("this node is not the primary of the range")]
    NotPrimary {
        /// Who is, as far as this node knows.
        primary: Option<NodeId>,
        /// `applied` of this node's state.
        view: u64,
    },
    /// The range is changing hands or the node lags behind the request's view; try again within the deadline.
    #[error("the range is changing hands; try again")]
    Busy,
    /// The operation's id is below the router's lowest open one, or a retry met a range that lost its table of results:
    /// whether it was applied cannot be told.
    #[error("it is unknown whether the operation was applied")]
    Unknown,
    /// The node works at its bound; try again later.
    #[error("the node is overloaded")]
    Overloaded,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
    /// The item can never fit under the limits of its namespace and backend.
    #[error("the item needs {bytes} bytes; the limit of a node is {max}")]
    TooLarge {
        /// What the item would be charged, in bytes.
        bytes: u64,
        /// The limit that it breaks, in bytes.
        max: u64,
    },
    /// The namespace is not (or no longer) known.
    #[error("the namespace does not exist")]
    UnknownNamespace,
    /// The deadline passed; a write may have been applied.
    #[error("the deadline passed")]
    DeadlinePassed,
    /// There is no leader, or it could not reach a majority in time; a proposal's outcome is unknown.
    #[error("the cluster has no leader that reaches a majority")]
    NoLeader,
    /// The rule book refused the command.
    #[error("{0}")]
    Rejected(Rejection),
    /// The request is malformed or against the protocol; a bug or a stranger.
    #[error("malformed request")]
    Malformed,
    /// The connection belongs to another cluster or node than the one asked for.
    #[error("another cluster or node than the one asked for")]
    WrongPeer,
    /// Not built yet.
    #[error("{0}")]
    Unsupported(String),
    /// The cluster is not formed yet.
    #[error("the cluster is not formed yet")]
    NotFormed,
    /// The records before this one fill the reply; ask for fewer at once.
    #[error("the answer would be larger than {max} bytes; ask for fewer keys at once")]
    ReplyFull {
        /// The bound of a reply, in bytes.
        max: u64,
    },
    /// The node holds no lease, so it must not serve; it may get one again.
    #[error("the node holds no lease of the cluster's leader")]
    NoLease,
    /// A copy cannot tell whether the last change of the key is acknowledged; the primary can.
    #[error("this replica does not know yet whether the last write to the key was acknowledged")]
    NotCommitted,
    /// Fewer copies are in sync than `min_in_sync` asks for; nothing was written.
    #[error("{have} replicas are in sync, but a write needs {need}")]
    NotEnoughCopies {
        /// In sync.
        have: u8,
        /// Asked for.
        need: u8,
    },
    /// The backend that keeps the bytes did not do it; nothing was changed.
    #[error("the backend {backend} is not available: {reason}")]
    BackendDown {
        /// The backend.
        backend: Backend,
        /// What it said, or why it was not asked.
        reason: String,
    },
    /// The backend that keeps the bytes did not answer; what it was told may have been done.
    #[error("the backend {backend} did not answer: {reason}")]
    BackendSilent {
        /// The backend.
        backend: Backend,
        /// What is known.
        reason: String,
    },
    /// A value is there, but neither it nor anything else is answered in its place.
    #[error("the value cannot be read: {0}")]
    Unreadable(String),
    /// The disk of this copy lost the item's value; the primary, or another copy, may have it.
    #[error("the disk of this replica lost the item's value")]
    ValueLost,
    /// The namespace holds all that its quota allows; nothing was changed.
    #[error("the namespace's quota of {0} is used up")]
    OverQuota(Allotted),
    /// The value is larger than the namespace's quota allows.
    #[error("the value is {bytes} bytes long; the namespace's quota allows {max}")]
    ValueTooLarge {
        /// Its length, in bytes.
        bytes: u64,
        /// The most, in bytes.
        max: u64,
    },
    /// The namespace holds its whole share of the node's leases on misses; no token was given out.
    #[error("the namespace has too many open leases on this node; store or release some, or let them expire")]
    TooManyLeases,
    /// A transaction holds the key. The operation can wait for its turn with `Method::PointWait`.
    #[error("a transaction holds the key")]
    Held,
    /// The transaction does not hold the key any more, or cannot get a hold at the moment. It has to start again.
    #[error("the transaction lost its hold on a key")]
    HoldLost,
    /// The program needs more than a node gives to one program; the router has to run it.
    #[error("the command is too large for the node to run")]
    RunInRouter,
    /// A backend has the key's value, so programs and holds do not work on it.
    #[error("the key is kept by a backend, not in memory alone")]
    NotInMemory,
    /// The program *was applied* by an earlier attempt, whose reply is not available any more.
    #[error("the command was applied, but its reply was lost and was too large to keep for a retry")]
    ReplyLost,
    /// A structure would grow beyond the limit of all structures.
    #[error("the structure would have {bytes} bytes; a hash, set, sorted set or list may have {max}")]
    StructureTooLarge {
        /// Its size after the change, in bytes.
        bytes: u64,
        /// The limit, in bytes.
        max: u64,
    },
    /// The writes of a transaction can never fit on one of the nodes together. Since level 4.
    #[error("the transaction needs more {what} than a node may hold: at least {needed}, where the limit is {max}")]
    TransactionTooLarge {
        /// Whether the figures count items or bytes.
        what: Allotted,
        /// The amount that the transaction's writes would take on that node.
        needed: u64,
        /// The limit that they break.
        max: u64,
    },
}

/// What a quota bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Allotted {
    /// The number of items.
    Items,
    /// The bytes charged to them.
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
    /// This fault as a program of `level` reads it: the same, or the nearest that it knows.
    pub fn for_level(&self, level: FeatureLevel) -> Cow<'_, Self> {
        if let Self::TransactionTooLarge { needed, max, .. } = *self
            && level < FeatureLevel::V4
        {
            return Cow::Owned(Self::TooLarge { bytes: needed, max });
        }
        if level < FeatureLevel::V3 {
            match *self {
                Self::TooManyLeases => return Cow::Owned(Self::Overloaded),
                Self::Held => return Cow::Owned(Self::Busy),
                Self::StructureTooLarge { bytes, max } => return Cow::Owned(Self::TooLarge { bytes, max }),
                _ => {}
            }
        }
        if level > FeatureLevel::V0 {
            return Cow::Borrowed(self);
        }
        Cow::Owned(match self {
            // Both are asked of another copy.
            Self::ValueLost => Self::NotCommitted,
            Self::ValueTooLarge { bytes, max } => Self::TooLarge { bytes: *bytes, max: *max },
            // Refused with this text, and not sent again.
            Self::OverQuota(_) | Self::Unreadable(_) => Self::Unsupported(self.to_string()),
            Self::Rejected(Rejection::NeedsUpgrade) => Self::Rejected(Rejection::BadConfig(self.to_string())),
            _ => return Cow::Borrowed(self),
        })
    }

    /// Whether the node left a program to the router. Later operations of the request on the same key must not overtake it.
    pub const fn is_declined(&self) -> bool {
        matches!(self, Self::RunInRouter | Self::NotInMemory | Self::ReplyFull { .. })
    }

    /// True when the same operation may succeed on another attempt and was surely not applied by this one.
    pub const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::WrongEpoch { .. }
                | Self::NotPrimary { .. }
                | Self::Busy
                | Self::Held
                | Self::Overloaded
                | Self::ShuttingDown
                | Self::NoLease
                | Self::NotCommitted
                | Self::ValueLost
                | Self::NotEnoughCopies { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode;

    /// Variants of [`Fault`] and of [`Rejection`] that the first release knows.
    const FIRST_FAULTS: u8 = 21;
    const FIRST_REJECTIONS: u8 = 18;

    #[test]
    fn releases_below_level_three_take_too_many_leases_for_overload() {
        for level in [FeatureLevel::V0, FeatureLevel::V1, FeatureLevel::V2] {
            assert_eq!(*Fault::TooManyLeases.for_level(level), Fault::Overloaded);
        }
        assert_eq!(*Fault::TooManyLeases.for_level(FeatureLevel::V3), Fault::TooManyLeases);
    }

    #[test]
    fn the_first_release_is_told_only_what_it_knows() {
        let faults = [
            Fault::Unreadable("damaged".to_owned()),
            Fault::ValueLost,
            Fault::OverQuota(Allotted::Items),
            Fault::ValueTooLarge { bytes: 2, max: 1 },
            Fault::Rejected(Rejection::NeedsUpgrade),
            Fault::Busy,
        ];
        for fault in faults {
            let told = fault.for_level(FeatureLevel::V0);
            let bytes = encode(&*told).unwrap();
            assert!(bytes[0] < FIRST_FAULTS, "{told:?}");
            assert!(!matches!(*told, Fault::Rejected(_)) || bytes[1] < FIRST_REJECTIONS, "{told:?}");
            assert_eq!(told.is_retryable(), fault.is_retryable(), "{told:?}");
            assert_eq!(*fault.for_level(FeatureLevel::CURRENT), fault);
        }
    }
}
