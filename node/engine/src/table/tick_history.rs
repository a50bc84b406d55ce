//! Translates past times into ticks.
//!
//! The eviction lists are ordered by ticks, which mean nothing on another node or after a restart. A record carries
//! only the wall clock times of its creation and its last access. So the node samples its tick counter now and then,
//! and interpolates between the samples to rank such a record among its own.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A node's first tick. It leaves one lower tick for each millisecond since 1970.
pub(crate) const FIRST_TICK: u64 = 1 << 42;
/// The number of samples at which they are thinned out. Fewer than 1,700 then remain, even of a century.
const SAMPLES_MAX: usize = 4_096;
/// Thinning keeps the samples that are at least their age divided by this number apart.
const AGE_PARTS: u64 = 64;
/// The most ticks that one sample skips, so that a wall clock that jumps cannot use them up.
const SKIPPED_MAX: u64 = 60_000;

/// Samples of the tick counter, in ascending order of both time and tick.
#[derive(Debug, Default)]
pub(crate) struct TickHistory(Vec<Sample>);

#[derive(Clone, Copy, Debug)]
struct Sample {
    wall_ms: u64,
    tick: u64,
}

impl TickHistory {
    /// Samples the counter. It also skips one tick for each millisecond since the last sample, so that the times at
    /// which this node was idle get distinct ticks too.
    pub(crate) fn note(&mut self, ticks: &AtomicU64, wall_ms: u64) {
        // Samples lie in the future if the clock was set back.
        self.0.truncate(self.0.partition_point(|sample| sample.wall_ms <= wall_ms));
        let skipped = self.0.last().map_or(1, |last| (wall_ms - last.wall_ms).min(SKIPPED_MAX));
        if skipped == 0 {
            return;
        }
        if self.0.len() >= SAMPLES_MAX {
            self.0.dedup_by(|next, kept| next.wall_ms - kept.wall_ms < (wall_ms - next.wall_ms) / AGE_PARTS);
        }
        self.0.push(Sample { wall_ms, tick: ticks.fetch_add(skipped, Relaxed) + skipped - 1 });
    }

    /// Estimates the tick at a time. A later time never gets a lower tick, and no time gets one that is yet to come.
    pub(crate) fn tick_at(&self, wall_ms: u64) -> u64 {
        let (earlier, later) = self.0.split_at(self.0.partition_point(|sample| sample.wall_ms <= wall_ms));
        match (earlier.last(), later.first()) {
            (Some(from), Some(to)) => {
                let scaled = u128::from(to.tick - from.tick) * u128::from(wall_ms - from.wall_ms);
                from.tick + (scaled / u128::from(to.wall_ms - from.wall_ms)) as u64
            }
            (None, Some(first)) => first.tick.saturating_sub(first.wall_ms - wall_ms),
            (last, None) => last.map_or(0, |last| last.tick),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_ascend_with_time_after_thinning_and_after_the_clock_was_set_back() {
        let (mut history, ticks) = (TickHistory::default(), AtomicU64::new(FIRST_TICK));
        for second in (100..50_000).chain(40_000..45_000) {
            ticks.fetch_add(second % 7 * 1_000, Relaxed);
            history.note(&ticks, second * 1_000);
            assert!(history.0.len() <= SAMPLES_MAX);
        }
        assert!((0..45_000).map(|second| history.tick_at(second * 1_000)).is_sorted_by(|one, next| one < next));
        assert!(history.tick_at(u64::MAX) < ticks.load(Relaxed));
    }
}
