//! Feeds the queued events to the simulated caches, counts their misses, and adjusts the sampling rate.
//!
//! The rate starts at 1. It falls whenever a simulated cache reaches its memory bound or the queue of events overflows,
//! and rises again when both have plenty of room.

use ringhold_model::{
    config::{LfuAging, Strategy},
    wire::{ReadCounts, SIMULATED_POLICIES},
};

use super::{
    chooser::Chooser,
    miniature::Size,
    sample::{Caches, ITEMS_MAX, Sample, each},
    sampler::{EVENTS_MAX, Event, Sampler},
};

/// The most events that one step applies.
const EVENTS_PER_STEP: usize = 1_024;
/// The memory bounds are checked after this many events.
const EVENTS_PER_CHECK: usize = 64;
/// The factor by which the rate falls when a memory bound is reached.
const SHRINK: f64 = 0.85;
/// The time for which the queue must have had room for twice the events before the rate is doubled.
const CALM_MS: u64 = 60_000;
/// A read loses half its weight with this many later sampled reads, and also with each `HALF_LIFE_MS`.
const HALF_LIFE_READS: f64 = 100_000.0;
const HALF_LIFE_MS: f64 = 30.0 * 60_000.0;

/// The node's real reads and misses since its start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadTotals {
    pub reads: u64,
    pub misses: u64,
}

/// The real cache that the simulations are compared with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conditions {
    /// The node's configured limits.
    pub limits: Size,
    /// The part of the limits that is left for the simulated namespaces in the ranges that the node leads.
    pub size: Size,
    /// The approximate number of items in that part.
    pub items: f64,
    /// The configured strategy, which may be `auto`.
    pub strategy: Strategy,
    pub aging: LfuAging,
}

/// The simulations of one node.
#[derive(Debug)]
pub(crate) struct Simulations {
    sample: Sample,
    chooser: Chooser,
    counts: ReadCounts,
    conditions: Option<Conditions>,
    /// The events that were last taken from the queue, and how many of them have been applied.
    batch: Vec<Event>,
    applied: usize,
    /// The factor that extrapolates the batch to all sampled events, if the queue has dropped some.
    loss_factor: f64,
    /// The number of real reads that each read in the batch stands for.
    reads_per_sample: f64,
    totals: ReadTotals,
    batch_at_ms: u64,
    may_grow_at_ms: u64,
}

impl Simulations {
    pub(crate) fn new() -> Self {
        Self {
            sample: Sample::new(),
            chooser: Chooser::new(),
            counts: ReadCounts::default(),
            conditions: None,
            batch: Vec::new(),
            applied: 0,
            loss_factor: 1.0,
            reads_per_sample: 0.0,
            totals: ReadTotals::default(),
            batch_at_ms: 0,
            may_grow_at_ms: 0,
        }
    }

    /// Returns the counts of the recent reads. They are consistent only while no batch is in progress.
    pub(crate) fn counts(&self) -> ReadCounts {
        self.counts
    }

    /// Returns the policy that `auto` should stand for.
    pub(crate) fn choice(&self) -> Strategy {
        self.chooser.policy()
    }

    /// Whether some events of the last batch have not been applied yet.
    pub(crate) fn is_busy(&self) -> bool {
        self.applied < self.batch.len()
    }

    /// Removes the keys for which `keep` returns false, given their hash, space and generation.
    pub(crate) fn retain(&mut self, keep: impl Fn(u64, u16, u32) -> bool) {
        self.sample.retain(|key| keep(key.hash, key.space, key.generation));
    }

    /// Follows the real cache's limits and policy. A change by the operator restarts the counts, because the earlier
    /// reads describe another cache. Without a limit nothing is ever evicted, so nothing is sampled.
    pub(crate) fn set_conditions(&mut self, sampler: &Sampler, new: Conditions, now_ms: u64) {
        let old = self.conditions.replace(new);
        if old.is_none_or(|old| (old.limits, old.strategy, old.aging) != (new.limits, new.strategy, new.aging)) {
            self.counts = ReadCounts::default();
        }
        let rate = sampler.rate();
        let has_room = || self.sample.load() < 0.4 && new.items * rate < 0.4 * ITEMS_MAX as f64;
        let rate = match rate {
            _ if new.limits == Size::UNLIMITED => 0.0,
            0.0 => 1.0,
            _ if now_ms >= self.may_grow_at_ms && has_room() => 2.0 * rate,
            _ => rate,
        };
        self.set_rate(sampler, rate);
    }

    /// Takes the next batch of events from the queue. `totals` must have been read just before.
    pub(crate) fn begin_batch(&mut self, sampler: &Sampler, totals: ReadTotals, now_ms: u64) {
        let events = sampler.take(&mut self.batch) + self.batch.len();
        self.applied = 0;
        self.loss_factor = events.max(1) as f64 / self.batch.len().max(1) as f64;
        let before = std::mem::replace(&mut self.totals, totals);
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.batch_at_ms, now_ms));
        let sampled_reads = self.batch.iter().filter(|event| event.kind.is_read()).count() as f64;
        let reads = (totals.reads - before.reads) as f64;
        self.reads_per_sample = reads / sampled_reads.max(1.0);
        self.counts.scale((-sampled_reads / HALF_LIFE_READS - elapsed_ms as f64 / HALF_LIFE_MS).exp2());
        self.counts.reads += reads;
        self.counts.misses += (totals.misses - before.misses) as f64;
        self.counts.sampled_reads += sampled_reads;
        if events > EVENTS_MAX / 3 {
            self.may_grow_at_ms = now_ms + CALM_MS;
        }
        if events > EVENTS_MAX {
            self.set_rate(sampler, sampler.rate() * SHRINK / self.loss_factor);
        }
    }

    /// Applies a bounded number of the batch's events.
    pub(crate) fn step(&mut self, sampler: &Sampler) {
        let end = self.batch.len().min(self.applied + EVENTS_PER_STEP);
        while self.applied < end {
            let event = self.batch[self.applied];
            self.applied += 1;
            let missed = if sampler.covers(event.hash) { self.sample.apply(&event) } else { 0 };
            if event.kind.is_read() {
                self.count_read(missed, self.loss_factor / sampler.rate());
            }
            if (self.applied.is_multiple_of(EVENTS_PER_CHECK) || self.applied == end) && self.sample.load() > 1.0 {
                self.set_rate(sampler, sampler.rate() * SHRINK);
            }
        }
    }

    fn count_read(&mut self, missed: Caches, weight: f64) {
        for cache in each(missed) {
            match cache.checked_sub(SIMULATED_POLICIES.len()) {
                Some(size) => self.counts.misses_by_size[size] += weight,
                None => {
                    self.counts.misses_by_policy[cache] += weight;
                    self.chooser.count_misses(cache, weight);
                }
            }
        }
        self.chooser.count_reads(self.reads_per_sample, self.sample.items());
    }

    /// Changes the sampling rate, and scales the simulated caches to it.
    fn set_rate(&mut self, sampler: &Sampler, rate: f64) {
        let Some(Conditions { size, strategy, aging, .. }) = self.conditions else { return };
        let is_lower = rate < sampler.rate();
        sampler.set_rate(rate);
        if is_lower {
            self.sample.retain(|key| sampler.covers(key.hash));
        }
        let policy = if strategy == Strategy::Auto { self.choice() } else { strategy };
        if rate > 0.0 {
            self.sample.configure(size.times(sampler.rate()), policy, aging);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::sampler::EventKind, *};

    #[test]
    fn the_sample_stays_within_its_bounds_however_many_keys_there_are() {
        let (sampler, mut simulations) = (Sampler::default(), Simulations::new());
        let size = Size { items: 1e6, ..Size::UNLIMITED };
        let conditions = Conditions { limits: size, size, items: 1e6, strategy: Strategy::Lru, aging: LfuAging::None };
        simulations.set_conditions(&sampler, conditions, 0);
        for first in (0..5_000_000).step_by(2_000) {
            let hashes = (first..first + 2_000_u64).map(|key| key.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(35));
            for hash in hashes.filter(|hash| sampler.covers(*hash)) {
                sampler.push(Event {
                    hash,
                    at_ms: 0,
                    bytes: 100,
                    ttl_ms: 0,
                    generation: 0,
                    space: 0,
                    kind: EventKind::Write,
                });
            }
            simulations.begin_batch(&sampler, ReadTotals::default(), 0);
            while simulations.is_busy() {
                simulations.step(&sampler);
                assert!(simulations.sample.load() <= 1.0);
            }
        }
        assert!((ITEMS_MAX * 3 / 4..=ITEMS_MAX).contains(&simulations.sample.items()));
    }
}
