//! The response of [`Method::Simulations`](super::Method::Simulations), and the hit ratios that follow from it.

use std::iter::zip;

use serde::{Deserialize, Serialize};

use crate::config::Strategy;

/// The policies that nodes simulate at their present size, and among which `auto` chooses.
pub const SIMULATED_POLICIES: [Strategy; 5] =
    [Strategy::Lru, Strategy::Lfu, Strategy::S3Fifo, Strategy::WTinyLfu, Strategy::Gdsf];
/// The multiples of their limits at which nodes simulate the policy in force.
pub const SIMULATED_SIZES: [f64; 5] = [0.25, 0.5, 1.0, 2.0, 4.0];
/// The index in [`SIMULATED_SIZES`] of the present size.
const PRESENT: usize = 2;

/// One node's simulations of the memory that namespaces share.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SimulationsReply {
    /// Whether the node samples its traffic.
    pub is_enabled: bool,
    /// The policy that the node uses wherever the strategy is `auto`.
    pub auto_policy: Strategy,
    /// The number of items that count against the node's limit, including replicas.
    pub items: u64,
    /// The bytes that count against the node's limit.
    pub bytes: u64,
    /// The recent reads of the ranges that the node leads.
    pub counts: ReadCounts,
}

/// Counts of reads, in which older reads weigh less. Simulated misses are extrapolated from the sample to all keys, so
/// the counts of several nodes can be added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReadCounts {
    /// The real reads.
    pub reads: f64,
    /// The real misses.
    pub misses: f64,
    /// The reads of sampled keys, not extrapolated.
    pub sampled_reads: f64,
    /// The simulated misses with each of [`SIMULATED_POLICIES`].
    pub misses_by_policy: [f64; SIMULATED_POLICIES.len()],
    /// The simulated misses at each of [`SIMULATED_SIZES`].
    pub misses_by_size: [f64; SIMULATED_SIZES.len()],
}

impl ReadCounts {
    /// Adds another node's counts.
    pub fn add(&mut self, other: &Self) {
        let mut other = *other;
        zip(self.each_mut(), other.each_mut()).for_each(|(sum, count)| *sum += *count);
    }

    /// Multiplies all counts by `weight`.
    pub fn scale(&mut self, weight: f64) {
        self.each_mut().for_each(|count| *count *= weight);
    }

    fn each_mut(&mut self) -> impl Iterator<Item = &mut f64> {
        let Self { reads, misses, sampled_reads, misses_by_policy, misses_by_size } = self;
        [reads, misses, sampled_reads].into_iter().chain(misses_by_policy).chain(misses_by_size)
    }

    /// Returns the real hit ratio in percent, or 0 without reads.
    pub fn hit_rate(&self) -> f64 {
        self.percent_without(self.misses)
    }

    /// Returns the predicted hit ratio in percent for each of [`SIMULATED_POLICIES`].
    pub fn hit_rates_by_policy(&self) -> [f64; SIMULATED_POLICIES.len()] {
        self.misses_by_policy.map(|misses| self.predict(misses))
    }

    /// Returns the predicted hit ratio in percent for each of [`SIMULATED_SIZES`].
    pub fn hit_rates_by_size(&self) -> [f64; SIMULATED_SIZES.len()] {
        self.misses_by_size.map(|misses| self.predict(misses))
    }

    /// Predicts a hit ratio by applying the difference between two simulations to the real misses.
    ///
    /// A simulation's own hit ratio is not used, because it depends on whether the hottest keys happen to be in the
    /// sample. Those keys rarely miss, and most other errors of the sample are the same in both simulations. Fewer misses
    /// are applied as a ratio, which cannot make them negative. More misses are added, because there may be none so far.
    fn predict(&self, simulated: f64) -> f64 {
        let baseline = self.misses_by_size[PRESENT];
        let misses =
            if simulated < baseline { self.misses * simulated / baseline } else { self.misses + simulated - baseline };
        self.percent_without(misses)
    }

    fn percent_without(&self, misses: f64) -> f64 {
        if self.reads > 0.0 { (100.0 - 100.0 * misses / self.reads).clamp(0.0, 100.0) } else { 0.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn predictions_start_from_the_real_misses_of_all_nodes() {
        let misses_by_size = [900.0, 350.0, 250.0, 125.0, 0.0];
        let mut counts = ReadCounts { reads: 1_000.0, misses: 200.0, misses_by_size, ..ReadCounts::default() };
        assert_eq!(counts.hit_rates_by_size(), [15.0, 70.0, 80.0, 90.0, 100.0]);
        counts.add(&ReadCounts { reads: 1_000.0, ..ReadCounts::default() });
        assert_eq!(counts.hit_rates_by_size(), [57.5, 85.0, 90.0, 95.0, 100.0]);
        assert_eq!(ReadCounts::default().hit_rates_by_policy(), [0.0; 5]);
    }
}
