//! Chooses the policy for `strategy=auto`.
//!
//! The simulated policies are compared in *rounds*. A round has at least as many reads as the cache has items, so the
//! work of moving all items to another policy is small beside the requests between two switches.

use std::{
    iter::zip,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use ringhold_model::{config::Strategy, wire::SIMULATED_POLICIES};

const POLICIES: usize = SIMULATED_POLICIES.len();
/// The index of the policy with which a node starts. S3-FIFO is at or near the top on most traces.
const FIRST: usize = 2;
/// The fewest sampled reads in a round.
const ROUND_READS_MIN: usize = 2_000;
/// The weight that the earlier rounds keep when a round ends.
const KEPT: f64 = 0.8;
/// The gains in hit ratio for which the policy is changed, each with the number of consecutive rounds in which the other
/// policy must have been ahead. A large gain need not last as long, because waiting costs more.
const REASONS: [(f64, u32); 2] = [(0.005, 8), (0.03, 3)];

/// The policy that `auto` stands for on this node. It is relaxed, because the shards are updated under their locks after
/// it changes.
#[derive(Debug)]
pub(crate) struct AutoPolicy(AtomicUsize);

impl Default for AutoPolicy {
    fn default() -> Self {
        Self(AtomicUsize::new(FIRST))
    }
}

impl AutoPolicy {
    pub(crate) fn get(&self) -> Strategy {
        SIMULATED_POLICIES[self.0.load(Relaxed)]
    }

    pub(crate) fn set(&self, policy: Strategy) {
        self.0.store(SIMULATED_POLICIES.iter().position(|known| *known == policy).unwrap_or(FIRST), Relaxed);
    }

    /// Returns the policy in force under a configured strategy.
    pub(crate) fn resolve(&self, strategy: Strategy) -> Strategy {
        if strategy == Strategy::Auto { self.get() } else { strategy }
    }
}

/// Reads and each policy's misses, extrapolated to all keys.
#[derive(Clone, Copy, Debug, Default)]
struct Score {
    reads: f64,
    misses: [f64; POLICIES],
}

/// The state of the comparison.
#[derive(Debug)]
pub(super) struct Chooser {
    chosen: usize,
    round: Score,
    sampled_reads: usize,
    recent: Score,
    wins: u32,
}

impl Chooser {
    pub(super) fn new() -> Self {
        Self { chosen: FIRST, round: Score::default(), sampled_reads: 0, recent: Score::default(), wins: 0 }
    }

    pub(super) fn policy(&self) -> Strategy {
        SIMULATED_POLICIES[self.chosen]
    }

    /// Counts the misses that a sampled miss of one policy stands for.
    pub(super) fn count_misses(&mut self, policy: usize, misses: f64) {
        self.round.misses[policy] += misses;
    }

    /// Counts the reads that a sampled read stands for. `items` is the number of items in a simulated cache.
    pub(super) fn count_reads(&mut self, reads: f64, items: usize) {
        self.round.reads += reads;
        self.sampled_reads += 1;
        if self.sampled_reads >= items.max(ROUND_READS_MIN) {
            self.end_round();
        }
    }

    fn end_round(&mut self) {
        let (round, recent) = (std::mem::take(&mut self.round), &mut self.recent);
        self.sampled_reads = 0;
        recent.reads = recent.reads * KEPT + round.reads;
        zip(&mut recent.misses, round.misses).for_each(|(sum, misses)| *sum = *sum * KEPT + misses);
        let best = (0..POLICIES).min_by(|a, b| recent.misses[*a].total_cmp(&recent.misses[*b])).unwrap_or(FIRST);
        let gain = (recent.misses[self.chosen] - recent.misses[best]) / recent.reads;
        self.wins = if round.misses[best] < round.misses[self.chosen] { self.wins + 1 } else { 0 };
        if REASONS.iter().any(|(gain_min, wins_min)| gain > *gain_min && self.wins >= *wins_min) {
            (self.chosen, self.wins) = (best, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays rounds in which LRU misses this many of 2,000 reads and all other policies 500, and returns the choice.
    fn after(lru_misses: impl IntoIterator<Item = u32>) -> Strategy {
        let mut chooser = Chooser::new();
        for misses in lru_misses {
            (0..POLICIES).for_each(|at| chooser.count_misses(at, if at == 0 { f64::from(misses) } else { 500.0 }));
            (0..ROUND_READS_MIN).for_each(|_| chooser.count_reads(1.0, 0));
        }
        chooser.policy()
    }

    #[test]
    fn only_a_clear_and_lasting_gain_changes_the_policy() {
        assert_eq!([after([400; 2]), after([400; 3])], [Strategy::S3Fifo, Strategy::Lru]);
        assert_eq!([after([480; 7]), after([480; 8])], [Strategy::S3Fifo, Strategy::Lru]);
        assert_eq!(after([495; 100]), Strategy::S3Fifo, "the gain is too small");
        assert_eq!(after([0, 0].into_iter().chain([501; 20])), Strategy::S3Fifo, "the gain does not last");
    }
}
