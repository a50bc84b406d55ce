//! Remembers in which namespaces a router has recently met transactions.
//!
//! Replicas know no holds, so a read that one of them answers can see a part of a transaction. In these namespaces a read therefore waits for
//! its primary until that has really stalled, instead of being hedged after a few milliseconds.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use ringhold_model::NamespaceId;
use tokio::time::Instant;

/// How long a namespace is remembered.
const REMEMBERED: Duration = Duration::from_secs(10);
/// Namespaces share this many slots, which only makes a router careful in more of them.
const SLOTS: usize = 64;

/// Shared by all workers. Relaxed, because it is only a hint.
#[derive(Debug)]
pub(super) struct RecentHolds {
    origin: Instant,
    /// Until when the namespaces of each slot are remembered, in whole seconds since `origin`; 0 if never.
    until_s: [AtomicU64; SLOTS],
}

impl Default for RecentHolds {
    fn default() -> Self {
        Self { origin: Instant::now(), until_s: [const { AtomicU64::new(0) }; SLOTS] }
    }
}

impl RecentHolds {
    pub(super) fn note(&self, namespace: NamespaceId) {
        self.slot(namespace).fetch_max((self.origin.elapsed() + REMEMBERED).as_secs(), Relaxed);
    }

    #[inline]
    pub(super) fn has(&self, namespace: NamespaceId) -> bool {
        let until_s = self.slot(namespace).load(Relaxed);
        until_s != 0 && self.origin.elapsed().as_secs() <= until_s
    }

    fn slot(&self, namespace: NamespaceId) -> &AtomicU64 {
        &self.until_s[namespace.0 as usize % SLOTS]
    }
}
