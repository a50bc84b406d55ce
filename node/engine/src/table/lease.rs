//! The engine's interface to the node's lease, which is its right to serve (rule L1).

use std::fmt;

/// The node's lease.
///
/// It is checked under a shard's lock, when a value is read and before a write starts (rule L8). An implementation may
/// therefore read a clock, but must not block.
pub trait Lease: Send + Sync + fmt::Debug {
    /// Returns whether the lease is valid now, so that no other node can have taken over this node's ranges.
    fn holds_now(&self) -> bool;
}

/// A lease that never expires, for tests and single nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Always;

impl Lease for Always {
    fn holds_now(&self) -> bool {
        true
    }
}
