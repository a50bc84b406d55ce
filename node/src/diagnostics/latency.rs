//! The latency histogram of point requests.

use std::time::Duration;

use ringhold_model::wire::HistogramParts;

use super::histogram::Histogram;

/// The highest latency that the histogram distinguishes, in microseconds (one minute).
const MAX_US: u64 = 60_000_000;
/// The number of buckets per doubling of the latency.
const STEPS: u64 = 128;
/// Enough buckets to reach [`MAX_US`].
const BUCKETS: usize = 2_560;

/// A histogram in microseconds, with two significant digits.
#[derive(Debug)]
pub(crate) struct Latency(Box<Histogram<STEPS, BUCKETS>>);

impl Latency {
    /// Creates an empty histogram.
    pub(crate) fn new() -> Self {
        Self(Box::default())
    }

    /// Records the latency of one request.
    pub(crate) fn record(&self, duration: Duration) {
        self.0.record((duration.as_micros() as u64).clamp(1, MAX_US));
    }

    /// Returns the recorded counts in a form that can be merged across nodes.
    pub(crate) fn parts(&self) -> HistogramParts {
        self.0.parts()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A router merges the buckets of all nodes, so they must be the same in every release.
    #[test]
    fn the_buckets_are_those_of_an_hdr_histogram() {
        let (latency, mut hdr) =
            (Latency::new(), hdrhistogram::Histogram::<u64>::new_with_bounds(1, MAX_US, 2).unwrap());
        for us in (1..5_000).chain((5_000..=MAX_US).step_by(1_000)) {
            latency.record(Duration::from_micros(us));
            hdr.record(us).unwrap();
        }
        let expected = hdr.iter_recorded().map(|step| (step.value_iterated_to(), step.count_at_value()));
        assert!(expected.eq(latency.parts().0));
    }

    #[test]
    fn parts_carry_every_count() {
        let latency = Latency::new();
        for us in [0, 3, 3, 40, 100_000_000] {
            latency.record(Duration::from_micros(us));
        }
        let HistogramParts(parts) = latency.parts();
        assert_eq!(parts.iter().map(|(_, count)| count).sum::<u64>(), 5);
        assert_eq!(parts[1], (3, 2));
    }
}
