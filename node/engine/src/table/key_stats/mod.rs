//! Key usage statistics of one space in one shard: its hot keys, and its operations by key prefix.
//!
//! They are cheap enough to update on every operation, and their memory is bounded whatever the keys are. They do not
//! influence eviction. Statistics about stored records are computed on request instead (`walks::survey`), and the usage
//! history is sampled from the spaces' counters (`timeline`).
//!
//! Reading order: `sketch` → `names` → `prefix` → `timeline` → `times`.

mod names;
pub(crate) mod prefix;
mod sketch;
pub(crate) mod timeline;
pub(crate) mod times;

use ringhold_model::wire::KeyUse;

use self::{names::Names, prefix::PrefixTable, sketch::Sketch};

/// The length of a hot-key window. Reports cover the current window and the previous one.
pub(crate) const WINDOW_MS: u64 = 300_000;
/// A key is offered to [`Names`] at its second use, and then once in this many, which keeps that work off the hot path.
const NAMING_PERIOD: u32 = 32;

/// The hot keys and prefix counters of one space in one shard, protected by the shard's lock.
#[derive(Debug, Default)]
pub(crate) struct KeyStats {
    now: Sketch,
    before: Sketch,
    names: Names,
    prefixes: PrefixTable,
}

impl KeyStats {
    /// Counts a read at the range's primary.
    #[inline(always)]
    pub(crate) fn read(&mut self, hash: u64, key: &[u8], is_hit: bool) {
        self.note_use(hash, key);
        self.read_at_replica(key, is_hit);
    }

    /// Counts a read at a replica. It updates only the prefix counters, because hot keys are tracked by the primary.
    #[inline(always)]
    pub(crate) fn read_at_replica(&mut self, key: &[u8], is_hit: bool) {
        let keys = self.prefixes.of(key);
        keys.hits += u64::from(is_hit);
        keys.misses += u64::from(!is_hit);
    }

    /// Counts a use for the hot keys only.
    #[inline(always)]
    pub(crate) fn note_use(&mut self, hash: u64, key: &[u8]) {
        if self.now.note(hash) % NAMING_PERIOD == 2 {
            self.name(hash, key);
        }
    }

    /// Counts a miss that another replica has served, whose note lacks the key.
    pub(crate) fn note_nameless_use(&mut self, hash: u64) {
        self.now.note(hash);
    }

    #[cold]
    fn name(&mut self, hash: u64, key: &[u8]) {
        self.names.offer(hash, key, |hash| self.now.bounds(hash).0 + self.before.bounds(hash).0);
    }

    /// Returns the key of a hash, if it is among the hottest.
    pub(crate) fn key_of(&self, hash: u64) -> Option<&str> {
        std::str::from_utf8(self.names.get(hash)?).ok()
    }

    /// Counts a write or a delete.
    #[inline(always)]
    pub(crate) fn write(&mut self, hash: u64, key: &[u8]) {
        self.note_use(hash, key);
        self.prefixes.of(key).writes += 1;
    }

    /// Prefetches the hot-key counter for this hash.
    pub(crate) fn prefetch(&self, hash: u64) {
        self.now.prefetch(hash);
    }

    /// Starts a new window.
    pub(crate) fn start_window(&mut self) {
        let next = self.now.successor();
        self.before = std::mem::replace(&mut self.now, next);
        self.names.retain(|hash| self.before.bounds(hash).0 > 0);
        self.prefixes.start_window();
    }

    /// Resets the hot keys after a clear.
    pub(crate) fn forget_keys(&mut self) {
        (self.now, self.before, self.names) = Default::default();
    }

    /// Returns the tracked hashes, each with a lower and an upper bound on its number of uses.
    pub(crate) fn hot(&self) -> Vec<(u64, u64, u64)> {
        let mut hashes: Vec<u64> = self.now.hashes().chain(self.before.hashes()).collect();
        hashes.sort_unstable();
        hashes.dedup();
        let bounds = |hash| {
            let ((least, most), (least_before, most_before)) = (self.now.bounds(hash), self.before.bounds(hash));
            (hash, least + least_before, most + most_before)
        };
        hashes.into_iter().map(bounds).collect()
    }

    /// Returns an upper bound on the uses of any hash that is not tracked.
    pub(crate) fn unlisted_max(&self) -> u64 {
        self.now.unlisted_max() + self.before.unlisted_max()
    }

    /// Returns the usage of each tracked prefix, and the combined usage of all others.
    pub(crate) fn prefixes(&self) -> (impl Iterator<Item = (Option<&str>, KeyUse)>, KeyUse) {
        (self.prefixes.rows(), self.prefixes.other())
    }
}
