//! Estimates the transfer rate from successive status requests, because a single fill ends too quickly to measure.

use std::collections::BTreeMap;

use ringhold_model::NodeId;

/// The minimum interval between two samples for computing a new rate, in milliseconds.
const APART_MIN_MS: u64 = 1_000;
/// The maximum age of the previous sample, in milliseconds. An older one would not reflect the current rate.
const APART_MAX_MS: u64 = 30_000;

/// The latest progress samples, kept per node so that one missing report does not affect the other nodes' rates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Paces(BTreeMap<NodeId, Pace>);

impl Paces {
    /// Records the total bytes that each responding node has `sent`, at the monotonic time `now_ms`. Returns their
    /// combined rate in bytes per second, or `None` if no node has a rate yet.
    pub(crate) fn note(&mut self, now_ms: u64, sent: &[(NodeId, u64)]) -> Option<u64> {
        self.0.retain(|node, _| sent.iter().any(|(other, _)| other == node));
        let rates = sent.iter().map(|(node, bytes)| self.0.entry(*node).or_default().note(now_ms, *bytes));
        rates.flatten().reduce(u64::saturating_add)
    }
}

/// The latest progress sample and rate of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Pace {
    last: Option<Sample>,
    bytes_per_s: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    at_ms: u64,
    bytes: u64,
}

impl Pace {
    /// Records a sample and returns the node's rate. Returns `None` if there is no recent sample, or if the counter was
    /// reset.
    fn note(&mut self, now_ms: u64, bytes: u64) -> Option<u64> {
        let sample = Sample { at_ms: now_ms, bytes };
        let Some(last) = self.last.filter(|last| bytes >= last.bytes && now_ms <= last.at_ms + APART_MAX_MS) else {
            *self = Self { last: Some(sample), bytes_per_s: None };
            return None;
        };
        let elapsed_ms = now_ms.saturating_sub(last.at_ms);
        if elapsed_ms >= APART_MIN_MS {
            let rate = u128::from(bytes - last.bytes) * 1_000 / u128::from(elapsed_ms);
            *self = Self { last: Some(sample), bytes_per_s: Some(u64::try_from(rate).unwrap_or(u64::MAX)) };
        }
        self.bytes_per_s
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_needs_two_samples_that_are_neither_too_close_nor_too_far_apart() {
        let mut pace = Pace::default();
        assert_eq!(pace.note(1_000, 500), None, "the first look");
        assert_eq!(pace.note(1_500, 900), None, "too close to tell");
        assert_eq!(pace.note(3_000, 4_500), Some(2_000));
        assert_eq!(pace.note(3_200, 9_000), Some(2_000), "as before");
        assert_eq!(pace.note(5_000, 4_500), Some(0), "nothing moves any more");
        assert_eq!(pace.note(40_000, 8_000), None, "too long ago");
        assert_eq!(pace.note(42_000, 7_000), None, "it began to count anew");
        assert_eq!(pace.note(44_000, 9_000), Some(1_000));
    }

    #[test]
    fn a_missing_report_resets_only_that_nodes_rate() {
        let (one, two) = (NodeId(1), NodeId(2));
        let mut paces = Paces::default();
        assert_eq!(paces.note(0, &[(one, 0), (two, 5_000)]), None);
        assert_eq!(paces.note(1_000, &[(one, 100), (two, 5_200)]), Some(300));
        assert_eq!(paces.note(2_000, &[(one, 300)]), Some(200));
        assert_eq!(paces.note(3_000, &[(one, 500), (two, 9_000)]), Some(200), "not all that it ever sent");
        assert_eq!(paces.note(4_000, &[(one, 700), (two, 9_100)]), Some(300));
    }
}
