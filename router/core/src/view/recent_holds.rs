//! Remembers the namespaces in which the router has recently seen transactions without intents.
//!
//! Below [`ATOMIC_COMMITS`](ringhold_model::FeatureLevel::ATOMIC_COMMITS), replicas know nothing of transactions, so a read from a replica can see part of a transaction. In these namespaces a read
//! is therefore hedged only when the primary has stalled, instead of after a few milliseconds.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use ringhold_model::NamespaceId;
use tokio::time::Instant;

/// How long a namespace is remembered.
const REMEMBERED: Duration = Duration::from_secs(10);
/// The number of slots that namespaces are hashed to. A collision only makes a namespace without transactions as slow
/// to read from replicas as one that has them.
const SLOTS: usize = 64;

/// The namespaces with recent transactions, shared by all workers. Relaxed ordering suffices, because this is only a
/// hint.
#[derive(Debug)]
pub(crate) struct RecentHolds {
    origin: Instant,
    /// The time until which each slot is marked, in whole seconds since `origin`, or 0 if it never was.
    until_s: [AtomicU64; SLOTS],
}

impl Default for RecentHolds {
    fn default() -> Self {
        Self { origin: Instant::now(), until_s: [const { AtomicU64::new(0) }; SLOTS] }
    }
}

impl RecentHolds {
    pub(crate) fn note(&self, namespace: NamespaceId) {
        self.slot(namespace).fetch_max((self.origin.elapsed() + REMEMBERED).as_secs(), Relaxed);
    }

    #[inline]
    pub(crate) fn has(&self, namespace: NamespaceId) -> bool {
        let until_s = self.slot(namespace).load(Relaxed);
        until_s != 0 && self.origin.elapsed().as_secs() <= until_s
    }

    fn slot(&self, namespace: NamespaceId) -> &AtomicU64 {
        &self.until_s[namespace.0 as usize % SLOTS]
    }
}
