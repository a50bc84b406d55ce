//! Decides whether a write may be acknowledged from memory, from how far the disks of the replicas lag behind.

use std::{collections::BTreeSet, mem};

use ringhold_engine::RecordLocation;

/// The age of the oldest unconfirmed write at which new writes wait for the disks.
const LAG_MAX_MS: u64 = 1_000;
/// The lag that the window aims at. Without a window, one second of writes could take slow disks minutes.
const LAG_TARGET_MS: u64 = 500;
/// The smallest, initial and largest window, in keys.
const WINDOW_MIN: usize = 16;
const WINDOW_AT_START: usize = 64;
const WINDOW_MAX: usize = 32_768;

/// A primary's writes to one backend that the disks of all replicas have not confirmed yet. A *checkpoint* confirms
/// all writes that preceded it.
#[derive(Debug)]
pub(crate) struct Unsynced {
    /// The writes for the next checkpoint.
    next: BTreeSet<RecordLocation>,
    /// The time of the oldest write in `next`.
    next_since_ms: Option<u64>,
    running: Option<Checkpoint>,
    /// The number of keys in `next` beyond which writes wait. It follows the measured speed of the disks.
    window: usize,
    /// The number of writes that had to wait.
    waits: u64,
}

#[derive(Clone, Copy, Debug)]
struct Checkpoint {
    keys: usize,
    since_ms: u64,
}

impl Default for Unsynced {
    fn default() -> Self {
        Self { next: BTreeSet::new(), next_since_ms: None, running: None, window: WINDOW_AT_START, waits: 0 }
    }
}

impl Unsynced {
    /// Records committed writes, and returns whether they may be acknowledged now. Those that must wait are recorded
    /// too, so that the window can grow to the size of the clients' batches.
    pub(super) fn admit(&mut self, locations: &[RecordLocation], now_ms: u64) -> bool {
        if self.next.len() <= WINDOW_MAX {
            self.next.extend(locations);
        }
        let next_since_ms = *self.next_since_ms.get_or_insert(now_ms);
        let oldest_ms = self.running.map_or(next_since_ms, |running| running.since_ms);
        let is_admitted = self.next.len() <= self.window && now_ms < oldest_ms + LAG_MAX_MS;
        self.waits += if is_admitted { 0 } else { locations.len() as u64 };
        is_admitted
    }

    /// Counts writes that wait for the disks whatever this primary's own lag is.
    pub(super) const fn count_waits(&mut self, writes: usize) {
        self.waits += writes as u64;
    }

    /// Begins a checkpoint, if there are writes, and returns their locations.
    pub(super) fn begin(&mut self) -> Option<BTreeSet<RecordLocation>> {
        self.running = Some(Checkpoint { keys: self.next.len(), since_ms: self.next_since_ms.take()? });
        Some(mem::take(&mut self.next))
    }

    /// Records that all disks have the writes of the running checkpoint.
    pub(super) fn confirm(&mut self, now_ms: u64) {
        let Some(Checkpoint { keys, since_ms }) = self.running.take() else { return };
        let lag_ms = now_ms.saturating_sub(since_ms);
        // The window at most quadruples, because a few fast writes say little about many.
        let fitting = (keys as u64 * LAG_TARGET_MS / lag_ms.max(LAG_TARGET_MS / 4)) as usize;
        let window = if lag_ms > LAG_TARGET_MS { fitting } else { fitting.max(self.window) };
        self.window = window.clamp(WINDOW_MIN, WINDOW_MAX);
    }

    /// Returns the number of unconfirmed keys.
    pub(crate) fn keys(&self) -> u64 {
        (self.next.len() + self.running.map_or(0, |running| running.keys)) as u64
    }

    /// Returns the number of writes that had to wait because the disks lagged behind.
    pub(crate) fn waits(&self) -> u64 {
        self.waits
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{NamespaceId, config::Backend};

    use super::*;

    fn keys(count: u64) -> Vec<RecordLocation> {
        (0..count).map(|hash| RecordLocation { namespace: NamespaceId(1), backend: Backend::Memory, hash }).collect()
    }

    #[test]
    fn writes_wait_while_the_oldest_unconfirmed_one_is_a_second_old() {
        let mut unsynced = Unsynced::default();
        assert!(unsynced.begin().is_none() && unsynced.admit(&keys(1), 5_000));
        unsynced.begin().unwrap();
        assert!(unsynced.admit(&keys(1), 5_999) && !unsynced.admit(&keys(1), 6_000));
        unsynced.confirm(6_000);
        assert!(unsynced.admit(&keys(1), 6_998) && !unsynced.admit(&keys(1), 6_999));
        assert_eq!((unsynced.keys(), unsynced.waits()), (1, 2));
    }

    #[test]
    fn the_window_follows_the_speed_of_the_disks() {
        let (mut unsynced, mut now_ms) = (Unsynced::default(), 0);
        let steps = [(1_000, false, 100), (1, true, 100), (4_000, true, 4_000), (500, true, 500), (501, false, 0)];
        for (count, is_admitted, lag_ms) in steps {
            assert_eq!(unsynced.admit(&keys(count), now_ms), is_admitted, "{count}");
            unsynced.begin().unwrap();
            now_ms += lag_ms;
            unsynced.confirm(now_ms);
        }
    }
}
