//! Builds the prefix indexes that walks have asked for, charges them to memory, and drops them again.
//!
//! A write reserves no room for the index. Instead, each maintenance step reserves the growth since the last one, and
//! evicts for it as a write would. A write can therefore never fail because of the index.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::{
    policy::Pool,
    records::Margin,
    table::{Engine, INDEXED_RECORDS_MIN, Now, Shard},
};

/// An index that no walk has wanted for this long is dropped.
pub(crate) const UNUSED_MS_MAX: u64 = 3_600_000;
/// The most slices of building or evicting in one maintenance step.
const SLICES_PER_STEP: u32 = 32;
/// The most bytes for which one slice evicts.
const BYTES_PER_SLICE: u64 = 2_048;
/// The most evictions in one slice, which free more than `BYTES_PER_SLICE` even if all records are tiny.
const EVICTIONS_PER_SLICE: usize = 64;
/// One spare byte is charged for this many, so that small changes of an index need no evictions.
const SPARE_SHARE: u64 = 64;
/// If no room can be made, an index is dropped once more than one in this many of its bytes is not charged.
const UNCHARGED_SHARE_MAX: u64 = 16;

impl Engine {
    /// Returns the bytes that the prefix indexes are charged.
    pub fn prefix_index_bytes(&self) -> u64 {
        let of_shard = |shard: &Mutex<Shard>| -> u64 {
            let shard = shard.lock();
            shard
                .indexed_spaces
                .iter()
                .filter_map(|space| Some(shard.space_at(*space)?.prefixes.as_ref()?.charged))
                .sum()
        };
        self.shards.iter().map(of_shard).sum()
    }
}

/// Builds, charges and drops the prefix indexes. Each index keeps its own progress.
pub(crate) struct Indexer<'a> {
    engine: &'a Engine,
}

impl<'a> Indexer<'a> {
    pub(crate) const fn new(engine: &'a Engine) -> Self {
        Self { engine }
    }

    /// Does a bounded amount of work on the prefix indexes. Returns whether more may be waiting.
    pub(crate) fn step(&self, now: Now) -> bool {
        let mut slices = SLICES_PER_STEP;
        for shard in &self.engine.shards {
            let spaces = shard.lock().indexed_spaces.clone();
            for space in spaces {
                while slices > 0 && self.maintain_index(shard, space, now) {
                    slices -= 1;
                }
            }
        }
        self.engine.jobs.pacing.set_indexing(slices == 0);
        slices == 0
    }

    /// Settles an index's charge, and then does one slice of work on it. Returns false if there was none to do.
    fn maintain_index(&self, lock: &Mutex<Shard>, number: u16, now: Now) -> bool {
        let mut guard = lock.lock();
        let shard = &mut *guard;
        let Some(space) = shard.spaces[usize::from(number)].as_deref_mut() else { return false };
        let Some(index) = space.prefixes.as_deref_mut() else { return false };
        let is_needed =
            space.index.len() >= INDEXED_RECORDS_MIN / 2 && now.mono_ms < index.wanted_at_ms + UNUSED_MS_MAX;
        if !is_needed || !Arc::ptr_eq(&index.pool, &space.pool) {
            self.drop_index(guard, number);
            return true;
        }
        let (used, spare) = (index.tree.bytes(), index.tree.bytes() / SPARE_SHARE);
        let bytes = if (used..=used + 2 * spare).contains(&index.charged) { index.charged } else { used + spare };
        if bytes < index.charged {
            index.pool.release(&self.engine.shared.total, 0, index.charged - bytes);
        } else if self.engine.reserve(&index.pool, 0, bytes - index.charged, Margin::Replicas).is_err() {
            let (pool, lacking) = (index.pool.clone(), bytes - index.charged);
            drop(guard);
            let slice = lacking.min(BYTES_PER_SLICE);
            if !self.evict_for_index(&pool, slice, now) {
                if lacking > bytes / UNCHARGED_SHARE_MAX {
                    self.drop_index(lock.lock(), number);
                }
                return false;
            }
            match lock.lock().prefix_index(number).filter(|(index, _)| Arc::ptr_eq(&index.pool, &pool)) {
                Some((index, _)) => index.charged += slice,
                None => pool.release(&self.engine.shared.total, 0, slice),
            }
            return true;
        }
        index.charged = bytes;
        let was_built = index.is_built();
        index.build_slice(&shard.slots, &space.index);
        MutexGuard::unlock_fair(guard);
        !was_built
    }

    /// Evicts about `bytes`, and reserves them. Returns false if there is no room. The caller must hold no lock.
    fn evict_for_index(&self, pool: &Arc<Pool>, bytes: u64, now: Now) -> bool {
        // As for a write, the first attempt keeps the replicas' margin. Both the pool and the node may be full.
        [Margin::Replicas, Margin::None, Margin::None].into_iter().any(|margin| {
            let Err(short) = self.engine.reserve(pool, 0, bytes, margin) else { return true };
            let budget = self.engine.budget(pool, short);
            let goal = budget.bytes().saturating_sub(bytes);
            for _ in 0..EVICTIONS_PER_SLICE {
                if budget.bytes() <= goal || !self.engine.make_room(pool, short, None, now) {
                    break;
                }
            }
            false
        })
    }

    fn drop_index(&self, mut shard: MutexGuard<'_, Shard>, number: u16) {
        shard.indexed_spaces.retain(|space| *space != number);
        let index = shard.spaces[usize::from(number)].as_mut().and_then(|space| space.prefixes.take());
        // Freeing the leaves takes too long to do under the lock.
        drop(shard);
        index.into_iter().for_each(|index| index.pool.release(&self.engine.shared.total, 0, index.charged));
    }
}
