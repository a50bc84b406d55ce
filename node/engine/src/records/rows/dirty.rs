//! Records that their backend does not have yet.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;

use super::RecordLocation;

/// Where dirty records are, and since when (monotonic milliseconds). Locked under shards' locks, or alone.
#[derive(Debug, Default)]
pub(crate) struct Dirty {
    pub locations: Mutex<BTreeMap<RecordLocation, u64>>,
    /// The time as it was last told: by each state, before anything is written by it, and every moment then. Relaxed: it only dates
    /// records.
    now_ms: AtomicU64,
    /// Set with the first one. Relaxed: who does not see it yet came before.
    pub is_used: AtomicBool,
}

impl Dirty {
    /// Tells the time.
    pub(crate) fn tell(&self, now_ms: u64) {
        self.now_ms.store(now_ms, Relaxed);
    }

    /// A dirty record is there. One that was there before keeps its date: the backend lacks something since then.
    pub(crate) fn add(&self, location: RecordLocation) {
        self.is_used.store(true, Relaxed);
        self.locations.lock().entry(location).or_insert_with(|| self.now_ms.load(Relaxed));
    }

    pub(crate) fn has(&self, location: RecordLocation) -> bool {
        self.locations.lock().contains_key(&location)
    }
}
