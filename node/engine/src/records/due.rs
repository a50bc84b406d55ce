//! When something on the node is due, at the earliest: sweeps look at shards only then.
//!
//! Shards keep their own times, under their locks. This one is lowered under the lock of the shard that was lowered, and raised
//! by a sweep before it looks at the first shard; so it is never above a shard's for longer than a sweep lasts.
//! `node/engine/tests/loom.rs` includes this file and tries all orders of its steps.

use super::atomic::{
    AtomicU64,
    Ordering::{Acquire, Relaxed, Release},
};

/// The earliest time at which any shard has work due.
///
/// Relaxed: the shards' locks order what is written for a shard.
#[derive(Debug)]
pub(crate) struct NextDue {
    time_ms: AtomicU64,
    /// Sweeps under way, during which the time may be too high.
    sweeps: AtomicU64,
}

impl Default for NextDue {
    fn default() -> Self {
        Self { time_ms: AtomicU64::new(u64::MAX), sweeps: AtomicU64::new(0) }
    }
}

impl NextDue {
    /// Monotonic milliseconds; `u64::MAX`: nothing is.
    pub(crate) fn get(&self) -> u64 {
        self.time_ms.load(Relaxed)
    }

    /// A shard has something that is due then. Under its lock.
    pub(crate) fn lower(&self, deadline_ms: u64) {
        if deadline_ms < self.time_ms.load(Relaxed) {
            self.time_ms.fetch_min(deadline_ms, Relaxed);
        }
    }

    /// A sweep begins, which lowers it again by what it leaves in each shard: what is inserted into a shard before the sweep comes
    /// there is seen by it, what is inserted after that lowers it.
    pub(crate) fn begin_sweep(&self) {
        self.sweeps.fetch_add(1, Relaxed);
        self.time_ms.store(u64::MAX, Release);
    }

    /// A sweep has visited every shard.
    pub(crate) fn end_sweep(&self) {
        self.sweeps.fetch_sub(1, Release);
    }

    /// False only if nothing is due, even while another thread sweeps. A reader that sees the raised time also sees its sweep, or else the
    /// time that the sweep left.
    pub(crate) fn may_be_due(&self, now_ms: u64) -> bool {
        self.time_ms.load(Acquire) <= now_ms || self.sweeps.load(Acquire) > 0 || self.get() <= now_ms
    }
}
