//! Selects the sampled keys, and queues the operations on them.
//!
//! A key is in the sample if a part of its hash is below a threshold. So the sample has either all operations on a key or
//! none, and lowering the threshold only removes keys from it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

/// The most events that wait for the simulations. The queue is emptied about ten times per second, so this also limits
/// their CPU time.
pub(super) const EVENTS_MAX: usize = 16_384;
/// The threshold at which every key is sampled.
const ALL: u64 = 1 << 32;

/// An operation on a sampled key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event {
    pub hash: u64,
    /// The monotonic time of the operation.
    pub at_ms: u64,
    /// The item's charge, for a hit or a write.
    pub bytes: u32,
    /// The item's remaining TTL, for a hit or a write. 0 means that it has none.
    pub ttl_ms: u32,
    /// The low bits of the generation of the key's space.
    pub generation: u32,
    /// The number of the key's space.
    pub space: u16,
    pub kind: EventKind,
}

/// The type of a sampled operation, and its outcome in the real cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Hit,
    Miss,
    /// A miss that is reported only after the item has been stored, as one at another replica usually is.
    LateMiss,
    Write,
    /// A write of a missing item, whose [`LateMiss`](Self::LateMiss) may still be on its way.
    EarlyRefill,
    Delete,
}

impl EventKind {
    /// Returns the kind of a read that has found this slot, or none.
    pub(crate) fn of_read(found: Option<u32>) -> Self {
        if found.is_some() { Self::Hit } else { Self::Miss }
    }

    pub(super) fn is_read(self) -> bool {
        matches!(self, Self::Hit | Self::Miss | Self::LateMiss)
    }
}

/// The part of the simulations that requests use.
#[derive(Debug, Default)]
pub(crate) struct Sampler {
    /// It is relaxed, because the simulations ignore events for keys that have left the sample.
    threshold: AtomicU64,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    events: Vec<Event>,
    dropped: usize,
}

impl Sampler {
    /// Whether the key with this hash is in the sample. It tests bits that neither select the range nor the bucket.
    #[inline(always)]
    pub(crate) fn covers(&self, hash: u64) -> bool {
        u64::from((hash >> 3) as u32) < self.threshold.load(Relaxed)
    }

    /// Queues an event, or drops it if the queue is full.
    pub(crate) fn push(&self, event: Event) {
        let mut queue = self.queue.lock();
        if queue.events.len() < EVENTS_MAX { queue.events.push(event) } else { queue.dropped += 1 }
    }

    /// Returns the share of the keys that is sampled.
    pub(super) fn rate(&self) -> f64 {
        self.threshold.load(Relaxed) as f64 / ALL as f64
    }

    pub(super) fn set_rate(&self, rate: f64) {
        self.threshold.store(((rate * ALL as f64).ceil() as u64).min(ALL), Relaxed);
    }

    /// Replaces `events` with the queued ones, and returns how many more were dropped.
    pub(super) fn take(&self, events: &mut Vec<Event>) -> usize {
        events.clear();
        let mut queue = self.queue.lock();
        std::mem::swap(&mut queue.events, events);
        std::mem::take(&mut queue.dropped)
    }
}
