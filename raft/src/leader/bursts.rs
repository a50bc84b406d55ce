//! Spaces out the handovers that only improve the balance.
//!
//! A range grants no holds while it is being handed over. If one batch of handovers followed the other, a transaction
//! on many keys would always find one of its ranges closed, and wait for the whole rebalancing. So handovers run in
//! bursts, with a quiet time after each.

use std::collections::BTreeSet;

use ringhold_model::{Epoch, RangeId, cluster::Move};

/// The most handovers in progress at once. Each one briefly delays the writes to its range.
const BATCH_MAX: usize = 64;
/// The milliseconds after the first handover of a burst during which further handovers may begin.
const BURST_MS: u64 = 400;
/// A burst ends after this many milliseconds without a handover. The gap is long enough for a router to finish its
/// pause between retries and then acquire holds on 1,000 keys.
pub(super) const QUIET_MS: u64 = 500;

/// The state of the current burst of handovers.
#[derive(Clone, Debug, Default)]
pub(super) struct Bursts {
    /// The handovers that have begun, and whose ranges may be closed already.
    begun: BTreeSet<(RangeId, Epoch)>,
    began_ms: u64,
    /// The last time at which a handover was in progress.
    busy_ms: Option<u64>,
}

impl Bursts {
    /// Returns those of the wanted handovers that may be in progress now.
    pub(super) fn admit(&mut self, mut wanted: Vec<Move>, now_ms: u64) -> Vec<Move> {
        if !self.begun.is_empty() {
            self.busy_ms = Some(now_ms);
        }
        if self.busy_ms.is_none_or(|busy_ms| now_ms >= busy_ms + QUIET_MS) {
            self.began_ms = now_ms;
        }
        let has_begun = |step: &Move| self.begun.contains(&(step.range, step.epoch));
        if now_ms >= self.began_ms + BURST_MS {
            wanted.retain(has_begun);
        }
        wanted.sort_by_key(|step| !has_begun(step));
        wanted.truncate(BATCH_MAX);
        wanted.sort_by_key(|step| step.range);
        self.begun = wanted.iter().map(|step| (step.range, step.epoch)).collect();
        wanted
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::NodeId;

    use super::*;

    #[test]
    fn a_long_rebalancing_finishes_its_batch_and_then_leaves_all_ranges_open_for_a_while() {
        let mut bursts = Bursts::default();
        // Requests handovers of the ranges from `first` to 999. Returns the first range that is admitted, and how many
        // are.
        let mut admit = |first: u16, now_ms| {
            let wanted = (first..1_000).map(|range| Move { range: RangeId(range), epoch: Epoch(1), to: NodeId(2) });
            let admitted = bursts.admit(wanted.collect(), now_ms);
            (admitted.first().map(|step| step.range.0), admitted.len())
        };
        assert_eq!(admit(0, 1_000), (Some(0), 64));
        assert_eq!(admit(64, 1_200), (Some(64), 64));
        assert_eq!(admit(100, 1_500), (Some(100), 28));
        assert_eq!(admit(128, 1_600), (None, 0));
        assert_eq!(admit(128, 1_599 + QUIET_MS), (None, 0));
        assert_eq!(admit(128, 1_600 + QUIET_MS), (Some(128), 64));
    }
}
