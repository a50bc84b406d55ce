//! The work that the last maintenance step left unfinished, from which the node chooses its pause before the next one.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Only the maintenance step writes these flags. They are hints, so relaxed ordering is enough.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    is_indexing: AtomicBool,
    is_waiting_to_evict: AtomicBool,
}

impl Pacing {
    /// Returns whether a prefix index is being built.
    pub(crate) fn is_indexing(&self) -> bool {
        self.is_indexing.load(Relaxed)
    }

    pub(crate) fn set_indexing(&self, is_indexing: bool) {
        self.is_indexing.store(is_indexing, Relaxed);
    }

    /// Returns whether evictions for a lowered limit are waiting for the replicas to catch up.
    pub(crate) fn is_waiting_to_evict(&self) -> bool {
        self.is_waiting_to_evict.load(Relaxed)
    }

    pub(crate) fn set_waiting_to_evict(&self, is_waiting: bool) {
        self.is_waiting_to_evict.store(is_waiting, Relaxed);
    }
}
