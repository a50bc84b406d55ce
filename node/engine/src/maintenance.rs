//! Background work in bounded steps: frees expired, cleared and wiped records, evicts down to limits that have been
//! lowered, builds prefix indexes, and advances the simulations.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use super::{
    adviser::Simulator,
    compression::charge_dictionaries,
    eviction::{FullLimit, headroom},
    table::{Engine, Now, Shard, Shared, SpaceInfo},
    trimming::Trimmer,
    walks::indexing::Indexer,
};

/// The most slots that are examined per acquisition of a shard's lock. The goal is to hold it for at most 200
/// microseconds. `benches/engine` measures the effect on reads.
const SLOTS_PER_LOCK: u32 = 160;
/// The most slots that one call of [`Engine::step`] examines.
const SLOTS_PER_STEP: u32 = 4_096;
/// The most slices in which one call of [`Engine::step`] moves records after a change of primary.
const SLICES_PER_STEP: usize = 16;
/// The most expired fields of hashes that one call of [`Engine::step`] removes.
const FIELDS_PER_STEP: u32 = 1_024;
/// A router that has sent no write for this long is forgotten. It is far longer than any request timeout.
const ROUTER_SILENT_MS: u64 = 600_000;

impl Engine {
    /// Returns whether there may be proposals, late members, intents or rows, which background tasks must attend to.
    pub fn has_chores(&self) -> bool {
        let shared = &self.shared;
        [&shared.ranges.has_proposals, &shared.has_tiers, &shared.has_rows].iter().any(|flag| flag.load(Relaxed))
            || self.has_late_members()
            || self.has_transactions()
    }

    /// Does a bounded amount of background work. Returns `true` if more work is waiting and it should be called again
    /// soon.
    ///
    /// Otherwise it should be called about every second, and at least once per `cleanup_interval`.
    pub fn step(&self, now: Now) -> bool {
        self.shared.dirty.set_time(now.mono_ms);
        self.shared.relisting.sample_ticks(&self.shared.ticks, now.wall_ms);
        self.jobs.usage_history.sample_if_due(&self.view, &self.shards, now);
        self.shared.ranges.feed.drop_unread_logs(now.mono_ms);
        let mut budget = SLOTS_PER_STEP;
        self.expire_some(now.mono_ms, &mut budget);
        let mut fields_left = FIELDS_PER_STEP;
        self.expire_some_fields(now, &mut fields_left);
        let is_relisting = (0..SLICES_PER_STEP).all(|_| self.relist_one());
        for shard in &self.shards {
            while budget > 0 {
                let mut slots_left = budget.min(SLOTS_PER_LOCK);
                budget -= slots_left;
                let more = shard.lock().clean(&self.shared, now.mono_ms, &mut slots_left);
                budget += slots_left;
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
        self.shared.invalidations.trim();
        self.maintain_fills(now);
        self.shared.fences.expire(now.mono_ms);
        let is_indexing = Indexer::new(self).step(now);
        charge_dictionaries(self, now);
        self.retire_spaces();
        self.guard_container();
        // The best victims are known only once all records are in the eviction lists.
        let has_excess = !is_relisting && Trimmer::new(self).step(now);
        if self.is_filled_by_large_records() {
            self.ask_for_room(&self.view.load().pools[0], FullLimit::Total, (0, headroom(&self.shared.total)), now);
        }
        let has_events = Simulator::new(self).step(now);
        budget == 0 || fields_left == 0 || has_excess || has_events || is_relisting || is_indexing
    }

    /// Whether [`Engine::step`] is working through a change of primary, a lowered limit or a new prefix index. No request
    /// depends on that work, so the caller should pause between steps, and leave the locks and the CPU to requests.
    pub fn has_bulk_work(&self) -> bool {
        self.is_relisting() || self.jobs.pacing.is_indexing() || !self.over().is_empty()
    }

    /// Whether the last [`Engine::step`] put off evictions for a lowered limit until the replicas have caught up. The
    /// next step should then follow within a few milliseconds.
    pub fn is_waiting_to_evict(&self) -> bool {
        self.jobs.pacing.is_waiting_to_evict()
    }

    /// Drops the stored results of routers that have sent no write for ten minutes.
    pub fn forget_silent_routers(&self, now: Now) {
        let since = now.mono_ms.saturating_sub(ROUTER_SILENT_MS);
        for shard in &self.shards {
            for part in &mut shard.lock().parts {
                part.range.operations.forget_silent(since);
            }
        }
        self.shared.stored_replies.forget_old(since);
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
    /// Frees cleared records, and those of ranges that are being wiped. Returns `true` if the budget ran out.
    fn clean(&mut self, shared: &Shared, now_ms: u64, budget: &mut u32) -> bool {
        if self.needs_purge {
            (0..self.spaces.len() as u16).for_each(|number| self.purge(shared, number, now_ms, budget));
            self.needs_purge = *budget == 0;
        }
        for at in 0..self.parts.len() {
            // Ranges are wiped one at a time, because the shard stores only one wipe position.
            if *budget > 0 && self.parts[at].range.is_wiping() {
                self.wipe(shared, at, budget);
                self.relist(shared, at);
            }
        }
        *budget == 0
    }

    /// Drops the shard's part of a removed space once it is empty. Returns whether it is gone.
    fn close(&mut self, number: u16) -> bool {
        if let Some(settings) = self.deferred_settings.get_mut(usize::from(number)) {
            *settings = None;
        }
        let Some(part) = self.spaces.get_mut(usize::from(number)) else { return true };
        if part.as_ref().is_some_and(|space| space.index.len() == 0 && space.prefixes.is_none()) {
            *part = None;
        }
        part.is_none()
    }
}
