//! Remembers when transactions last wrote each key, so that a read of several keys needs no holds unless it overlaps one (rule S10).
//!
//! Keys share the slots of a table, so a time may be later than the true one, but never earlier. Each slot is written and read
//! after its shard's lock has been taken for the same key, so relaxed ordering is enough.

use std::sync::{
    OnceLock,
    atomic::{AtomicU64, Ordering::Relaxed},
};

const SLOTS: usize = 1 << 16;
/// If the node's last commit is older than this, its age serves for all keys.
const QUIET_MS: u64 = 1_000;

/// Monotonic times in milliseconds.
#[derive(Debug, Default)]
pub(crate) struct RecentCommits {
    /// It is allocated at the first commit.
    by_hash: OnceLock<Box<[AtomicU64]>>,
    last_ms: AtomicU64,
    /// When this node last began to serve a range, whose records came without such times.
    joined_ms: AtomicU64,
}

impl RecentCommits {
    pub(crate) fn note(&self, hash: u64, now_ms: u64) {
        let slots = self.by_hash.get_or_init(|| (0..SLOTS).map(|_| AtomicU64::new(0)).collect());
        slots[hash as usize % SLOTS].fetch_max(now_ms, Relaxed);
        self.last_ms.fetch_max(now_ms, Relaxed);
    }

    pub(crate) fn note_join(&self, now_ms: u64) {
        self.joined_ms.fetch_max(now_ms, Relaxed);
    }

    /// Returns a number of milliseconds during which no transaction has written a key with one of these hashes.
    pub(crate) fn age_ms<I: IntoIterator<Item = u64>>(&self, hashes: impl FnOnce() -> I, now_ms: u64) -> u64 {
        let mut last_ms = self.last_ms.load(Relaxed);
        if let Some(slots) = self.by_hash.get().filter(|_| now_ms < last_ms + QUIET_MS) {
            last_ms = hashes().into_iter().map(|hash| slots[hash as usize % SLOTS].load(Relaxed)).max().unwrap_or(0);
        }
        // Both times are rounded down, so their difference can be almost a millisecond too long.
        now_ms.saturating_sub(last_ms.max(self.joined_ms.load(Relaxed)) + 1)
    }
}
