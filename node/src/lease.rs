//! Adapts the control plane's lease to the engine's `Lease` trait.

use ringhold_raft::Lease;

/// This node's lease. It is cheap enough to check under a shard's lock.
#[derive(Debug)]
pub(crate) struct ServingLease(pub(crate) Lease);

impl ringhold_engine::Lease for ServingLease {
    fn holds_now(&self) -> bool {
        self.0.holds_now()
    }
}
