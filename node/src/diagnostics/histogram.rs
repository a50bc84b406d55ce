//! A lock-free histogram of microseconds, whose buckets grow with their values.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ringhold_model::wire::HistogramParts;

/// The first buckets are one microsecond wide. After that there are `STEPS` per doubling, which must be a power of two,
/// and the last bucket takes all higher values. The counts are only statistics, so relaxed ordering is enough.
#[derive(Debug)]
pub(super) struct Histogram<const STEPS: u64, const BUCKETS: usize>([AtomicU64; BUCKETS]);

impl<const STEPS: u64, const BUCKETS: usize> Default for Histogram<STEPS, BUCKETS> {
    fn default() -> Self {
        Self([const { AtomicU64::new(0) }; BUCKETS])
    }
}

impl<const STEPS: u64, const BUCKETS: usize> Histogram<STEPS, BUCKETS> {
    pub(super) fn record(&self, us: u64) {
        self.0[Self::bucket(us)].fetch_add(1, Relaxed);
    }

    /// Returns the bound and the count of each bucket that is not empty.
    pub(super) fn parts(&self) -> HistogramParts {
        let counts = self.0.iter().enumerate().map(|(at, count)| (Self::bound(at), count.load(Relaxed)));
        HistogramParts(counts.filter(|(_, count)| *count > 0).collect())
    }

    /// Returns the bucket for a latency.
    pub(super) fn bucket(us: u64) -> usize {
        if us < STEPS {
            return us as usize;
        }
        let doublings = u64::from(us.ilog2() - STEPS.ilog2());
        ((doublings * STEPS + (us >> doublings)) as usize).min(BUCKETS - 1)
    }

    /// Returns a bucket's inclusive upper bound in microseconds.
    pub(super) fn bound(bucket: usize) -> u64 {
        let bucket = bucket as u64;
        if bucket < STEPS {
            return bucket;
        }
        let doublings = bucket / STEPS - 1;
        ((bucket % STEPS + STEPS + 1) << doublings) - 1
    }
}
