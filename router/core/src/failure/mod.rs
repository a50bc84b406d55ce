//! The errors that the cache layer returns to the front ends.
//!
//! Reading order: this file → `out_of_memory` and `rate_limit` (the details of two causes) → `error_reply` (failures as
//! Redis errors).

mod error_reply;
mod out_of_memory;
mod rate_limit;

use ringhold_model::wire::Fault;

pub use self::{
    error_reply::{NO_AUTH, REPLY_TOO_LARGE},
    out_of_memory::OutOfMemory,
    rate_limit::{RateLimit, RateLimitStatus},
};

/// Whether a failed write was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The write was certainly not applied.
    No,
    /// The write may or may not have been applied.
    Unknown,
}

/// The cause of a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The primary of the key's range is unreachable, or the range has no primary.
    Unavailable,
    /// The primary does not serve because it has no lease: it cannot reach a majority, or the cluster has none.
    NoLease,
    /// The request's deadline has passed.
    DeadlinePassed,
    /// The primary is overloaded.
    Overloaded,
    /// Too few ranges contributed to a request that was sent to many nodes.
    NoAnswer,
    /// The cluster has no leader with a majority.
    NoLeader,
    /// The router has not received the cluster state yet.
    NoView,
    /// The change is committed, but not every serving node has applied it yet.
    NotEverywhere,
    /// On every attempt, another client changed a key between the read and the write that depended on it.
    Contended,
    /// A node rejected the request with this fault.
    Refused(Fault),
    /// The caller's credential is missing, unknown, revoked or expired.
    UnknownCaller,
    /// The caller's token is validly signed, but was issued for another audience.
    MisdirectedToken,
    /// The caller lacks a permission. The text explains which one.
    Forbidden(String),
    /// The caller has exhausted its rate limit for this minute.
    RateLimited(RateLimitStatus),
    /// The namespace has exhausted its quota, which is this many operations per second.
    TooManyOperations(u64),
    /// The namespace has been overloading the router, which refused the request before it began.
    Shed,
    /// The router's memory budget is short.
    OutOfMemory(OutOfMemory),
    /// The write *was applied*, but the router's whole memory budget is used up, so it had to drop a large reply.
    ReplyDropped(OutOfMemory),
}

/// A failed request or operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The cause of the failure.
    pub reason: Reason,
    /// Whether a write may have been applied despite the failure. Irrelevant for reads.
    pub applied: Applied,
}

impl Failure {
    /// Returns a failure that certainly changed nothing.
    pub fn not_applied(reason: Reason) -> Self {
        Self { reason, applied: Applied::No }
    }

    /// Returns a failure whose write may or may not have been applied.
    pub fn unknown(reason: Reason) -> Self {
        Self { reason, applied: Applied::Unknown }
    }

    /// Converts a node's fault into the failure that the caller receives if there is no retry.
    pub fn from_fault(fault: &Fault) -> Self {
        match fault {
            Fault::Unknown => Self::unknown(Reason::Unavailable),
            Fault::DeadlinePassed => Self::unknown(Reason::DeadlinePassed),
            Fault::NoLeader => Self::unknown(Reason::NoLeader),
            Fault::NotFormed => Self::not_applied(Reason::NoView),
            Fault::BackendSilent { .. } | Fault::ReplyLost => Self::unknown(Reason::Refused(fault.clone())),
            other => Self::not_applied(Reason::Refused(other.clone())),
        }
    }
}
