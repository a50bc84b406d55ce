//! What is done in the background, in bounded steps: freeing what is due, stale or lost, and trimming to lowered limits.

use std::sync::Arc;

use super::{
    eviction::{Short, headroom},
    policy::Pool,
    records::Reason,
    table::{Engine, Now, Shard, Shared, SpaceInfo, Wipe},
};

/// Looks at slots in one hold of a shard's lock, which is to take no more than 200 microseconds; `docs/benchmarks.md` says what it takes.
const LOOKS_PER_HOLD: u32 = 160;
/// Looks at slots in one call of [`Engine::step`].
const LOOKS_PER_STEP: u32 = 4_096;
/// Evictions in one call of [`Engine::step`].
const TRIMS_PER_STEP: usize = 1_024;
/// Routers silent for this long are forgotten; far above any deadline of a request.
const ROUTER_SILENT_MS: u64 = 600_000;

impl Engine {
    /// Does a bounded piece of the background work. True: there is more to do, call again soon; else every
    /// `cleanup_interval` at the latest, better every second.
    pub fn step(&self, now: Now) -> bool {
        self.shared.dirty.tell(now.mono_ms);
        self.note_times(now);
        self.shared.ranges.feed.drop_unread_logs(now.mono_ms);
        let mut budget = LOOKS_PER_STEP;
        self.expire_some(now.mono_ms, &mut budget);
        if self.relist_one() {
            return true;
        }
        for shard in &self.shards {
            while budget > 0 {
                let mut hold = budget.min(LOOKS_PER_HOLD);
                budget -= hold;
                let more = shard.lock().clean(&self.shared, now.mono_ms, &mut hold);
                budget += hold;
                if !more {
                    break;
                }
            }
        }
        for shard in &self.shards {
            shard.lock().claims.forget_expired(now.mono_ms);
            shard.lock().key_waits.forget_gone();
            shard.lock().holds.end(&self.shared.total, 0..=u64::MAX, now.mono_ms);
            let unused = shard.lock().slots.take_unused();
            drop(unused);
        }
        self.shared.fences.expire(now.mono_ms);
        self.retire_spaces();
        let trimmed = self.trim_part(TRIMS_PER_STEP, now);
        if self.is_filled_by_large_records() {
            self.ask_for_room(&self.view.load().pools[0], Short::Total, (0, headroom(&self.shared.total)), now);
        }
        budget == 0 || trimmed >= TRIMS_PER_STEP
    }

    /// Forgets the results of routers that were silent for ten minutes.
    pub fn forget_silent_routers(&self, now: Now) {
        let since = now.mono_ms.saturating_sub(ROUTER_SILENT_MS);
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                part.range.operations.forget_silent(since);
            }
        }
        self.shared.stored_replies.forget_old(since);
    }

    /// Evicts at most `max` records of each pool, and of all, that is over a lowered limit: this node's part of what is too much. The
    /// copies among it are for their primaries to evict. Returns how many went.
    fn trim_part(&self, max: usize, now: Now) -> usize {
        self.over().iter().map(|(pool, short)| self.trim_one(pool, *short, max, now)).sum()
    }

    fn trim_one(&self, pool: &Arc<Pool>, short: Short, max: usize, now: Now) -> usize {
        let budget = self.budget(pool, short);
        let (led, held) = self.records_led();
        // Rounded down, so that a node that leads anything evicts at least one.
        let of_others = |excess: u64| (u128::from(excess) * u128::from(held - led) / u128::from(held.max(1))) as u64;
        let (items, bytes) = budget.short(0, 0);
        let goal = (of_others(items), of_others(bytes));
        let is_too_much = || {
            let (items, bytes) = budget.short(0, 0);
            items > goal.0 || bytes > goal.1
        };
        let trimmed = (0..max).take_while(|_| is_too_much() && self.make_room(pool, short, None, now)).count();
        let (items, bytes) = budget.short(0, 0);
        if trimmed == 0 && (items, bytes) != (0, 0) {
            // All that is left are copies, and their primaries may be within their limits. Half of it at a time, because others may be
            // at it already.
            self.ask_for_room(pool, short, (items.div_ceil(2), bytes.div_ceil(2)), now);
        }
        trimmed
    }

    /// Records in ranges whose primary this node is, and in all.
    fn records_led(&self) -> (u64, u64) {
        let (mut led, mut held) = (0, 0);
        for shard in &self.shards {
            for part in &shard.lock().parts {
                let records = part.range.records();
                held += records;
                led += if part.range.is_primary() { records } else { 0 };
            }
        }
        (led, held)
    }

    fn retire_spaces(&self) {
        let mut registry = self.registry.lock();
        let is_gone = |info: &Arc<SpaceInfo>| self.shards.iter().all(|shard| shard.lock().close(info.number));
        let (gone, retiring) = std::mem::take(&mut registry.retiring).into_iter().partition::<Vec<_>, _>(is_gone);
        registry.retiring = retiring;
        for info in gone {
            registry.retire(&info);
        }
    }
}

impl Shard {
    /// Frees stale records and those of lost ranges. True: there are more.
    fn clean(&mut self, shared: &Shared, now_ms: u64, budget: &mut u32) -> bool {
        for number in 0..self.spaces.len() as u16 {
            self.purge(shared, number, now_ms, budget);
        }
        for at in 0..self.parts.len() {
            // One after the other: where the last hold stopped is known of one only.
            if *budget > 0 && self.parts[at].range.is_wiping() {
                self.wipe(shared, at, now_ms, budget);
                self.relist(shared, at);
            }
        }
        *budget == 0
    }

    /// Frees records of a range whatever their space, from where the last call stopped. The range takes no writes meanwhile.
    fn wipe(&mut self, shared: &Shared, range: usize, now_ms: u64, budget: &mut u32) {
        let (first, last) = self.hashes_of(shared, range);
        if self.wipe.range != range || self.wipe.hash < first || self.wipe.space >= self.spaces.len() {
            self.wipe = Wipe { range, space: 0, hash: first };
        }
        while *budget > 0 && self.wipe.space < self.spaces.len() {
            let Some(space) = &self.spaces[self.wipe.space] else {
                self.wipe = Wipe { range, space: self.wipe.space + 1, hash: first };
                continue;
            };
            let bucket = space.index.bucket_of(self.wipe.hash);
            let next = space.index.bucket_end(self.wipe.hash, bucket).filter(|next| *next <= last);
            let inside = |at: &u32| (first..=last).contains(&self.slots.get(*at).hash);
            let doomed: Vec<u32> = space.index.chain(&self.slots, bucket).filter(inside).collect();
            *budget = budget.saturating_sub(1 + doomed.len() as u32);
            for at in doomed {
                self.remove(shared, at, Reason::Wiped, now_ms);
            }
            self.wipe = match next {
                Some(hash) => Wipe { hash, ..self.wipe },
                None => Wipe { range, space: self.wipe.space + 1, hash: first },
            };
        }
    }

    /// Drops the part of a space that was removed, once it holds nothing. True: there is none.
    fn close(&mut self, number: u16) -> bool {
        let Some(part) = self.spaces.get_mut(usize::from(number)) else { return true };
        if part.as_ref().is_some_and(|space| space.index.len() == 0) {
            *part = None;
        }
        part.is_none()
    }
}
