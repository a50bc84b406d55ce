//! A table of fixed size that remembers the last removal of each recently removed key, by the key's hash.
//!
//! The table is set-associative, so a lookup reads one cache line of hashes. A full bucket forgets its oldest entry, and
//! records that entry's time. So the table can say for each key how far back it is complete.

use ringhold_model::{config::Backend, wire::MissCause};

/// The number of entries in a bucket.
const WAYS: usize = 8;
/// The number of buckets in a shard. With 64 shards, a node remembers 131,072 removals in 3 MiB.
const BUCKETS: usize = 256;

/// The last removal of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PastRemoval {
    /// The monotonic time of the removal.
    pub at_ms: u64,
    pub cause: MissCause,
    pub backend: Backend,
    /// The number of the actor, the limit or the Raft log index of the clear, depending on the cause. 0 means unknown.
    pub detail: u32,
}

/// The recent removals of one shard. The memory is allocated at the first removal.
#[derive(Debug, Default)]
pub(crate) struct Removals(Option<Box<[Bucket]>>);

#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    hashes: [u64; WAYS],
    entries: [Option<PastRemoval>; WAYS],
    /// The time of the newest removal that the bucket has forgotten.
    forgotten_ms: u64,
}

impl Removals {
    /// Remembers a removal, which replaces any earlier one of the same key.
    pub(crate) fn remember(&mut self, hash: u64, removal: PastRemoval) {
        let buckets = self.0.get_or_insert_with(|| vec![Bucket::default(); BUCKETS].into());
        let bucket = &mut buckets[hash as usize % BUCKETS];
        let way = bucket.way_of(hash, removal.backend).unwrap_or_else(|| bucket.free_a_way());
        (bucket.hashes[way], bucket.entries[way]) = (hash, Some(removal));
    }

    /// Sets the detail of the removal that has just been remembered.
    pub(crate) fn set_detail(&mut self, hash: u64, backend: Backend, detail: u32) {
        let Some(bucket) = self.0.as_mut().map(|buckets| &mut buckets[hash as usize % BUCKETS]) else { return };
        if let Some(entry) = bucket.way_of(hash, backend).and_then(|way| bucket.entries[way].as_mut()) {
            entry.detail = detail;
        }
    }

    /// Returns a key's last removal, and the time after which none of its removals can have been forgotten.
    #[inline]
    pub(crate) fn last_removal(&self, hash: u64, backend: Backend) -> (Option<PastRemoval>, u64) {
        let Some(bucket) = self.0.as_ref().map(|buckets| &buckets[hash as usize % BUCKETS]) else { return (None, 0) };
        (bucket.way_of(hash, backend).and_then(|way| bucket.entries[way]), bucket.forgotten_ms)
    }
}

impl Bucket {
    #[inline]
    fn way_of(&self, hash: u64, backend: Backend) -> Option<usize> {
        (0..WAYS).find(|way| self.hashes[*way] == hash && self.entries[*way].is_some_and(|own| own.backend == backend))
    }

    /// Returns an empty way, or else forgets the oldest entry of the larger group: removals that clients asked for, or
    /// all others. So a flood of evictions or expiries leaves half of the table to deletions, and the other way round.
    fn free_a_way(&mut self) -> usize {
        let (mut oldest, mut by_clients) = ([(u64::MAX, 0); 2], 0);
        for (way, entry) in self.entries.iter().enumerate() {
            let Some(entry) = entry else { return way };
            let group = usize::from(matches!(entry.cause, MissCause::Deleted | MissCause::Invalidated));
            by_clients += group;
            if entry.at_ms < oldest[group].0 {
                oldest[group] = (entry.at_ms, way);
            }
        }
        let (at_ms, way) = oldest[usize::from(by_clients > WAYS / 2)];
        self.forgotten_ms = self.forgotten_ms.max(at_ms);
        way
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removal(cause: MissCause, at_ms: u64) -> PastRemoval {
        PastRemoval { at_ms, cause, backend: Backend::Memory, detail: 0 }
    }

    #[test]
    fn a_removal_is_forgotten_only_if_the_reach_says_so() {
        let mut removals = Removals::default();
        let count = (10 * BUCKETS * WAYS) as u64;
        (1..=count).for_each(|hash| removals.remember(hash, removal(MissCause::ALL[hash as usize % 5], hash)));
        let mut remembered = 0;
        for hash in 1..=count {
            let (found, forgotten_ms) = removals.last_removal(hash, Backend::Memory);
            assert!(found.map_or(forgotten_ms >= hash, |found| found.at_ms == hash), "{hash}");
            remembered += usize::from(found.is_some());
        }
        assert_eq!(remembered, BUCKETS * WAYS);
        assert_eq!(size_of::<Bucket>(), 25 * WAYS);
    }

    #[test]
    fn evictions_do_not_push_out_a_deletion() {
        let mut removals = Removals::default();
        removals.remember(7, removal(MissCause::Deleted, 1));
        (8..100_000).for_each(|hash| removals.remember(hash, removal(MissCause::Evicted, hash)));
        assert_eq!(removals.last_removal(7, Backend::Memory).0, Some(removal(MissCause::Deleted, 1)));
        assert_eq!(removals.last_removal(7, Backend::Redis).0, None);
        removals.remember(7, removal(MissCause::Expired, 2));
        assert_eq!(removals.last_removal(7, Backend::Memory).0, Some(removal(MissCause::Expired, 2)));
    }
}
