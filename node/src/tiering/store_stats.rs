//! The counters and the health of a store, for metrics and health reports.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// Number of latency histogram buckets. The bounds start at 64 microseconds and double; the last bucket is unbounded.
const BUCKETS: usize = 18;

/// Call counters. They are only statistics, so relaxed ordering is enough.
#[derive(Debug, Default)]
pub(super) struct Counters {
    calls: AtomicU64,
    failed: AtomicU64,
    /// Calls that were skipped because the circuit breaker was open.
    pub(super) skipped: AtomicU64,
    sum_us: AtomicU64,
    times: [AtomicU64; BUCKETS],
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreStats {
    pub(crate) calls: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
    pub(crate) damaged: u64,
    pub(crate) breaker: &'static str,
    /// The current problem, or `None` if the backend is healthy.
    pub(crate) trouble: Option<String>,
    /// Why writes fail although the backend responds.
    pub(crate) write_failure: Option<String>,
    pub(crate) sum_us: u64,
    /// The latency histogram, as pairs of an upper bound in microseconds and a non-cumulative count. The last bound is
    /// `u64::MAX`.
    pub(crate) times: Vec<(u64, u64)>,
}

impl StoreStats {
    /// Describes the backend's problem for the health report. Routers look for "it refuses writes: ", and show the
    /// reason after it only to administrators.
    pub(super) fn problem(self) -> Option<String> {
        let outage = self.trouble.filter(|trouble| Some(trouble) != self.write_failure.as_ref());
        outage.or_else(|| self.write_failure.map(|reason| format!("it refuses writes: {reason}")))
    }
}

impl Counters {
    /// Returns the counts, without the store's health.
    pub(super) fn read(&self) -> StoreStats {
        let bound = |at: usize| if at + 1 == BUCKETS { u64::MAX } else { 64 << at };
        StoreStats {
            calls: self.calls.load(Relaxed),
            failed: self.failed.load(Relaxed),
            skipped: self.skipped.load(Relaxed),
            sum_us: self.sum_us.load(Relaxed),
            times: self.times.iter().enumerate().map(|(at, count)| (bound(at), count.load(Relaxed))).collect(),
            ..StoreStats::default()
        }
    }

    pub(super) fn note(&self, time: Duration, is_failed: bool) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let bucket = (us.saturating_sub(1) >> 6).checked_ilog2().map_or(0, |log| log as usize + 1).min(BUCKETS - 1);
        self.calls.fetch_add(1, Relaxed);
        self.failed.fetch_add(is_failed.into(), Relaxed);
        self.sum_us.fetch_add(us, Relaxed);
        self.times[bucket].fetch_add(1, Relaxed);
    }
}
