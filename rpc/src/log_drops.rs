//! Counts the log lines that this process has dropped. The program's logger writes the count, and the metrics of nodes and
//! routers read it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Counts one dropped line.
pub fn add() {
    DROPPED.fetch_add(1, Relaxed);
}

/// Returns the number of lines that were dropped so far.
pub fn total() -> u64 {
    DROPPED.load(Relaxed)
}
