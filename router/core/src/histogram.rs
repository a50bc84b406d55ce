//! A Prometheus histogram of durations whose workers share no lock, unlike those of the library's own.

use std::{fmt, sync::Arc, time::Duration};

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, TypedMetric, histogram::exponential_buckets},
};

use crate::striped::Striped;

/// The bound of the first bucket, in nanoseconds. Each further one is twice as high, up to about 13 seconds.
const FIRST_BOUND_NS: u64 = 100_000;
/// The number of buckets, without the last one, which has no bound.
const BOUNDS: usize = 18;

/// A histogram. Clones share its counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Histogram(Arc<Striped<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    sum: Duration,
    buckets: [u64; BOUNDS + 1],
}

impl Histogram {
    #[inline]
    pub(crate) fn observe(&self, duration: Duration) {
        let multiples = (duration.as_nanos() as u64).saturating_sub(1) / FIRST_BOUND_NS;
        let bucket = (u64::BITS - multiples.leading_zeros()) as usize;
        let mut counts = self.0.own();
        counts.sum += duration;
        counts.buckets[bucket.min(BOUNDS)] += 1;
    }
}

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let bounds = exponential_buckets(FIRST_BOUND_NS as f64 / 1e9, 2.0, BOUNDS as u16).chain([f64::INFINITY]);
        let (mut sum, mut buckets) = (Duration::ZERO, bounds.map(|bound| (bound, 0)).collect::<Vec<_>>());
        for counts in self.0.all() {
            sum += counts.sum;
            buckets.iter_mut().zip(counts.buckets).for_each(|((_, total), count)| *total += count);
        }
        let count = buckets.iter().map(|(_, count)| count).sum();
        encoder.encode_histogram::<NoLabelSet>(sum.as_secs_f64(), count, &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::{
        encoding::text::encode,
        metrics::histogram,
        registry::{Metric, Registry},
    };

    use super::*;

    fn lines(metric: impl Metric) -> Vec<String> {
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register("duration", "", metric);
        encode(&mut text, &registry).unwrap();
        // The library's sum has rounding errors.
        text.lines().map(|line| if line.contains("_sum") { &line[..20] } else { line }.to_owned()).collect()
    }

    #[test]
    fn it_is_encoded_like_the_librarys_histogram() {
        let (own, expected) = (Histogram::default(), histogram::Histogram::new(exponential_buckets(0.0001, 2.0, 18)));
        for ns in [0, 100_000, 100_001, 200_000, 200_001, 5_000_000, 13_000_000_000, 14_000_000_000, 90_000_000_000] {
            // Holding the common part makes the second observation go to a stripe.
            for is_held in [false, true] {
                let _held = is_held.then(|| own.0.common());
                own.observe(Duration::from_nanos(ns));
                expected.observe(Duration::from_nanos(ns).as_secs_f64());
            }
        }
        assert_eq!(lines(own), lines(expected));
    }
}
