//! A node-wide lower bound on the next expiry, so that sweeps lock the shards only when something may be due.
//!
//! Each shard keeps its own next deadline under its lock, and lowers the node-wide bound under that lock too. A sweep
//! raises the bound before visiting the first shard, so the bound can be too high only while a sweep runs.
//! `node/engine/tests/loom.rs` includes this file and checks all interleavings.

use super::atomic::{
    AtomicU64,
    Ordering::{Acquire, Relaxed, Release},
};

/// The earliest time at which any shard has work due. Most accesses are relaxed, because the shard locks order the
/// updates for each shard.
#[derive(Debug)]
pub(crate) struct NextDue {
    time_ms: AtomicU64,
    /// The number of sweeps in progress, during which `time_ms` may be too high.
    sweeps: AtomicU64,
}

impl Default for NextDue {
    fn default() -> Self {
        Self { time_ms: AtomicU64::new(u64::MAX), sweeps: AtomicU64::new(0) }
    }
}

impl NextDue {
    /// Returns the time in monotonic milliseconds, or `u64::MAX` if nothing is due.
    pub(crate) fn get(&self) -> u64 {
        self.time_ms.load(Relaxed)
    }

    /// Records that a shard has work due at `deadline_ms`. The caller holds that shard's lock.
    pub(crate) fn lower(&self, deadline_ms: u64) {
        if deadline_ms < self.time_ms.load(Relaxed) {
            self.time_ms.fetch_min(deadline_ms, Relaxed);
        }
    }

    /// Starts a sweep by resetting the time; the sweep then lowers it to each shard's next deadline. No deadline is
    /// lost: the sweep sees an insertion that precedes its visit to the shard, and a later insertion lowers the time
    /// itself.
    pub(crate) fn begin_sweep(&self) {
        self.sweeps.fetch_add(1, Relaxed);
        self.time_ms.store(u64::MAX, Release);
    }

    /// Ends a sweep that has visited every shard.
    pub(crate) fn end_sweep(&self) {
        self.sweeps.fetch_sub(1, Release);
    }

    /// Returns false only if nothing is due, even while another thread sweeps. If the first load sees the time that a
    /// sweep has reset, the later loads see either that the sweep is still running or the time that it has computed.
    pub(crate) fn may_be_due(&self, now_ms: u64) -> bool {
        self.time_ms.load(Acquire) <= now_ms || self.sweeps.load(Acquire) > 0 || self.get() <= now_ms
    }
}
