//! Remembers when a warm-up last read from each namespace, so that a router can tell whether one has overlapped its
//! invalidation (rule O4).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use ringhold_model::{NamespaceId, cluster::ClusterState};
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct WarmUpReads(Mutex<BTreeMap<NamespaceId, Instant>>);

impl WarmUpReads {
    /// Notes a read that is about to be executed, and forgets the namespaces that were deleted.
    #[cold]
    pub(crate) fn note(&self, namespace: NamespaceId, state: &ClusterState) {
        let mut reads = self.0.lock();
        reads.retain(|id, _| id.0 > state.applied || state.namespaces.contains_key(id));
        reads.insert(namespace, Instant::now());
    }

    /// Returns the milliseconds since the last read, if there was one.
    pub(crate) fn age_ms(&self, namespace: NamespaceId) -> Option<u64> {
        self.0.lock().get(&namespace).map(|at| at.elapsed().as_millis() as u64)
    }
}
