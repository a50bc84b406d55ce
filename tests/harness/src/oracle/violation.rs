//! The consistency violations that the oracle detects.

use std::fmt;

/// A response that a correct cluster cannot have given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of violation.
    pub kind: ViolationKind,
    /// The key on which it happened.
    pub key: String,
    /// The expected and the actual result, in words.
    pub detail: String,
}

/// The kind of a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ViolationKind {
    /// A read returned a value older than a write that was acknowledged before the read began.
    Stale,
    /// A read returned a value older than one that an earlier read returned.
    WentBack,
    /// A read missed a value that had to exist.
    Lost,
    /// A read returned a deleted value.
    Resurrected,
    /// A read returned a value that was never written to this key.
    NeverWritten,
    /// A read returned a value whose write was rejected with `not_applied` or a conflict.
    Refused,
    /// An increment was applied twice: a counter exceeds the number of increments, or two increments returned the same
    /// sum.
    CountedTwice,
    /// Two `if_absent` writes to the same key both succeeded.
    WonTwice,
}

impl Violation {
    /// Creates a violation. The checks leave `key` empty, and their caller fills it in.
    pub fn new(kind: ViolationKind, key: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { kind, key: key.into(), detail: detail.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {} ({})", self.kind, self.key, self.detail)
    }
}

/// The outcome of a write, as far as its client can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The write was acknowledged.
    Done,
    /// The write certainly had no effect.
    NotApplied,
    /// The write may or may not have taken effect.
    Unknown,
}
