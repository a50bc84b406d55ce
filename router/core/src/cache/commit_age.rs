//! Tells whether reads of several keys may have seen only a part of a transaction (rule S10).
//!
//! Such a transaction has written one of the keys after another one was read, and so while the command was running. Each node
//! therefore reports how long ago a transaction last wrote any key that it has served.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use ringhold_model::fail_point::FailPoint;
use tokio::time::Instant;

/// The lowest age that the nodes have reported to one command.
#[derive(Debug)]
pub struct CommitAge {
    began_at: Instant,
    age_ms: AtomicU32,
}

impl CommitAge {
    /// Starts timing a command, before it sends its first read.
    pub fn begin() -> Self {
        Self { began_at: Instant::now(), age_ms: AtomicU32::new(u32::MAX) }
    }

    pub(super) fn note(&self, age_ms: u32) {
        self.age_ms.fetch_min(age_ms, Relaxed);
    }

    /// Returns whether the command has to read its keys again, under holds. An eighth is added to its duration, because the nodes'
    /// clocks may run faster.
    pub fn may_be_torn(&self) -> bool {
        let elapsed = self.began_at.elapsed();
        Duration::from_millis(self.age_ms.load(Relaxed).into()) <= elapsed + elapsed / 8
            && !FailPoint::ReadWithoutAges.is_set()
    }
}
