//! Tracks the write-behind records that their backend does not have yet.

use std::{
    ops::Deref,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;

use super::{Backlog, RecordLocation};

/// The locations of dirty records, each with the monotonic time in milliseconds at which it became dirty.
#[derive(Debug, Default)]
pub(crate) struct Dirty {
    locations: Mutex<Backlog>,
    /// A coarse clock, updated when a cluster state is applied and by regular maintenance. It is relaxed because it is
    /// only used for timestamps.
    now_ms: AtomicU64,
    /// Whether any record has ever been dirty on this node. Relaxed ordering is enough: a reader that misses the update
    /// behaves as if it had run just before that first write.
    pub is_used: AtomicBool,
    /// Whether replicated or restored dirty records may have taken this node over a limit. The background eviction resets it.
    pub is_overdrawn: AtomicBool,
}

impl Dirty {
    /// Updates the coarse clock.
    pub(crate) fn set_time(&self, now_ms: u64) {
        self.now_ms.store(now_ms, Relaxed);
    }

    /// Marks a location as dirty. If it already is, it keeps its earlier timestamp, because the backend has been out of
    /// date since then.
    pub(crate) fn add(&self, location: RecordLocation, bytes: u64) {
        self.is_used.store(true, Relaxed);
        self.locations.lock().add(location, self.now_ms.load(Relaxed), bytes);
    }

    pub(crate) fn remove(&self, location: RecordLocation) {
        self.locations.lock().remove(location);
    }

    /// Locks the locations for reading.
    pub(crate) fn locations(&self) -> impl Deref<Target = Backlog> {
        self.locations.lock()
    }

    pub(crate) fn has(&self, location: RecordLocation) -> bool {
        self.locations.lock().has(location)
    }
}
