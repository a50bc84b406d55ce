//! Finds old records by sampling, where the eviction lists cannot name them.
//!
//! Until a new primary has listed its records (`listing`), its lists may hold only what was just written. So each
//! eviction in that time first lists the oldest record of a small sample, which then competes with the listed ones.
//! That is skipped where most records are listed already, as when a full node takes over a few more ranges.

use std::sync::Arc;

use crate::{
    policy::Pool,
    table::{Engine, Shard, Shared},
};

/// The number of records in a sample. On average, the oldest of them is among the oldest 6 % of all.
pub(crate) const SAMPLE: usize = 16;
/// A shard is not sampled if it has this many listed records for each one that waits. Sampling takes longer than the
/// eviction itself, and the lists then have victims that are nearly as old.
const LISTED_PER_WAITING: u64 = 4;

impl Engine {
    /// Lists an old record ahead of its pass, if any are waiting. `only` is the pool whose own limit is reached, or
    /// `None` for the node's limit.
    #[cold]
    pub(crate) fn list_a_victim(&self, only: Option<&Arc<Pool>>) {
        let (shared, view) = (&self.shared, self.view.load());
        let dice = (shared.tick().wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32) as usize;
        let waiting = shared.relisting.lagging_shards();
        let Some(number) = draw((0..self.shards.len()).filter(|number| waiting >> number & 1 == 1), dice) else {
            return;
        };
        let protection = view.protection(shared);
        let is_wanted = |pool: &Arc<Pool>| match only {
            Some(only) => Arc::ptr_eq(only, pool),
            None => pool.is_in_total && !protection.covers(pool),
        };
        let mut shard = self.shards[number].lock();
        if shard.is_mostly_listed() {
            return;
        }
        let entering = (0..shard.parts.len()).filter(|part| shard.parts[*part].is_entering_lists());
        let Some(part) = draw(entering, dice >> 16) else { return };
        let sample =
            shard.sample(shared, part, |space| shard.space_at(space).is_some_and(|space| is_wanted(&space.pool)));
        if let Some(&at) = sample.iter().find(|at| !shard.slots.get(**at).is_listed()) {
            let tick = shared.relisting.tick_at(shard.entry_order(at).0);
            // A record whose position takes a search is not needed, because its list has an older one.
            shard.merge(shared, at, tick, &mut 0);
        }
    }
}

impl Shard {
    fn is_mostly_listed(&self) -> bool {
        let (mut listed, mut waiting) = (0, 0);
        for part in self.parts.iter().filter(|part| part.is_listed) {
            *(if part.is_entering_lists() { &mut waiting } else { &mut listed }) += part.range.records();
        }
        listed >= waiting * LISTED_PER_WAITING
    }

    /// Samples records of a range in the wanted spaces, starting at a pseudo-random hash. Returns the oldest first.
    pub(crate) fn sample(&self, shared: &Shared, part: usize, is_wanted: impl Fn(u16) -> bool) -> Vec<u32> {
        let (first, last) = self.hashes_of(shared, part);
        let anywhere = shared.tick().wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let start = first | (anywhere >> shared.range_bits);
        let count = self.spaces.len();
        let mut found = Vec::new();
        for place in 0..count {
            let number = ((anywhere >> 48) as usize + place) % count;
            let Some(space) = self.spaces[number].as_ref().filter(|_| is_wanted(number as u16)) else {
                continue;
            };
            // Scan from the starting hash to the end of the range, then wrap around.
            for (from, to) in [(start, last), (first, start)] {
                let mut next = Some(from);
                while let Some(hash) = next.filter(|hash| *hash <= to && found.len() < SAMPLE) {
                    let bucket = space.index.bucket_of(hash);
                    let slots = space.index.chain(&self.slots, bucket).filter(|at| {
                        let slot = self.slots.get(*at);
                        (from..=to).contains(&slot.hash) && slot.generation() == space.ordinal && !found.contains(at)
                    });
                    let slots: Vec<u32> = slots.collect();
                    found.extend(slots);
                    next = space.index.bucket_end(hash, bucket);
                }
            }
            if found.len() >= SAMPLE {
                break;
            }
        }
        found.sort_by_cached_key(|at| self.entry_order(*at));
        found
    }
}

/// Picks one of the candidates by a random number.
fn draw(mut candidates: impl Iterator<Item = usize> + Clone, dice: usize) -> Option<usize> {
    let at = dice.checked_rem(candidates.clone().count())?;
    candidates.nth(at)
}
