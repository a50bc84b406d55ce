//! Why something was not done, as far as a front must know.

use ringhold_model::wire::Fault;

use super::rate_limit::RateLimitStatus;

/// Whether a failed write was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// Surely not.
    No,
    /// It may have been.
    Unknown,
}

/// Why something failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The owner of the key's range cannot be reached, or the range has none.
    Unavailable,
    /// The owner does not serve because it has no lease: it, or the cluster, lacks a majority.
    NoLease,
    /// The deadline passed.
    DeadlinePassed,
    /// The owner works at its bound.
    Overloaded,
    /// No range contributed to what many were asked for.
    NoAnswer,
    /// There is no leader with a majority.
    NoLeader,
    /// The router has not heard of the cluster yet.
    NoView,
    /// It is decided, but not every node that serves acts by it yet.
    NotEverywhere,
    /// Other clients changed the key between every read and the write that depended on it.
    Contended,
    /// The node refused for a reason that another attempt does not change.
    Refused(Fault),
    /// Nobody is known by what the caller showed.
    UnknownCaller,
    /// The caller's token is good, but for somebody else.
    MisdirectedToken,
    /// The caller may not do this; why not.
    Forbidden(String),
    /// The caller has made all the requests of this minute.
    RateLimited(RateLimitStatus),
    /// The namespace has made all the operations of this second, so many.
    TooManyOperations(u64),
}

/// Something that was not done, or perhaps was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Why.
    pub reason: Reason,
    /// Whether a write was applied all the same; reads do not care.
    pub applied: Applied,
}

impl Failure {
    /// A failure before anything was done.
    pub fn not_applied(reason: Reason) -> Self {
        Self { reason, applied: Applied::No }
    }

    /// A failure after which nobody knows.
    pub fn unknown(reason: Reason) -> Self {
        Self { reason, applied: Applied::Unknown }
    }

    /// What a node's fault means for the caller, if it is the last word.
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
