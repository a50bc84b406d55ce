//! A node-wide lower bound on the next expiry, so that sweeps lock the shards only when something may be due.
//!
//! Each shard keeps its own next deadline under its lock, and lowers the node-wide bound under that lock too. A sweep
//! raises the bound before visiting the first shard, so the bound can be too high only while a sweep runs.
//! `node/engine/tests/loom.rs` includes this file and checks all interleavings.

use super::atomic::{
    AtomicU64,
    Ordering::{Acquire, Relaxed, Release},
};

/// The earliest time at which a record may expire in any shard. Most accesses are relaxed, because the shard locks
/// order the updates for each shard.
#[derive(Debug)]
pub(crate) struct NextDue {
    time_ms: AtomicU64,
    /// The number of expiry sweeps in progress. While one runs, `time_ms` may be later than the true next expiry.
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

    /// Starts an expiry sweep by resetting the time to "never". The sweep then lowers it to each shard's next deadline.
    ///
    /// A deadline that is added concurrently is not lost. If it is added before the sweep visits its shard, the sweep
    /// sees it. If it is added afterwards, its writer lowers the time.
    pub(crate) fn begin_sweep(&self) {
        self.sweeps.fetch_add(1, Relaxed);
        self.time_ms.store(u64::MAX, Release);
    }

    /// Ends a sweep that has visited every shard.
    pub(crate) fn end_sweep(&self) {
        self.sweeps.fetch_sub(1, Release);
    }

    /// Returns whether a record may have expired by `now_ms`. It never misses one, even during another thread's sweep.
    ///
    /// A sweep resets the time, so the first load alone could miss an expiry. In that case, either the second load sees
    /// that the sweep is still running, or the third sees the time that the sweep has computed.
    pub(crate) fn may_be_due(&self, now_ms: u64) -> bool {
        self.time_ms.load(Acquire) <= now_ms || self.sweeps.load(Acquire) > 0 || self.get() <= now_ms
    }
}
