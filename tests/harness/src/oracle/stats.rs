//! The statistics of a load: requests, failures, latencies, and *gaps*, which are the periods in which a range was
//! unavailable.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// A request that takes longer than this counts as failed, even if it succeeds.
pub const SLOW: Duration = Duration::from_secs(2);

/// The number of failures of each kind whose details are kept.
const SAMPLES_MAX: u64 = 3;

/// The classes of requests that are counted separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A read that any in-sync replica may serve.
    Fresh,
    /// A read that only the primary may serve.
    Strict,
    /// A set, a delete or an increment.
    Write,
}

impl Class {
    /// All classes, in the order in which they index the statistics.
    pub const ALL: [Self; 3] = [Self::Fresh, Self::Strict, Self::Write];
}

/// How a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// The client could not connect to the router.
    NoConnection,
    /// The connection broke.
    Broken,
    /// No response arrived within the client's timeout.
    Silent,
    /// The request succeeded, but took longer than [`SLOW`].
    Slow,
    /// The response had this error status.
    Status(u16),
}

/// The statistics of one load.
#[derive(Debug)]
pub struct Stats {
    begun: Option<Instant>,
    /// The time at which the load was stopped. An ongoing period of unavailability is measured only up to this time.
    stopped: Option<Instant>,
    /// The number of completed requests, by class.
    pub requests: [u64; 3],
    /// The number of failed requests, by class and kind of failure.
    pub failed: BTreeMap<(Class, Failure), u64>,
    /// Descriptions of the first failures of each kind.
    pub samples: Vec<String>,
    /// The number of requests that were skipped because too many were already in flight.
    pub skipped: u64,
    /// The total time for which the load's thread was due to run but was not scheduled.
    pub starved: Duration,
    latencies: [Latencies; 3],
    /// The periods of unavailability, indexed by range and then by request class.
    gaps: Vec<[Gap; 3]>,
}

/// The periods in which requests of one class to one range did not succeed.
#[derive(Clone, Copy, Debug, Default)]
struct Gap {
    /// The start time of the first request since the last success.
    since: Option<Instant>,
    longest: Duration,
}

impl Gap {
    fn longest_at(&self, now: Instant) -> Duration {
        self.since.map_or(self.longest, |since| self.longest.max(now - since))
    }
}

impl Stats {
    /// Creates empty statistics for a cluster with this many ranges.
    pub fn new(ranges: usize) -> Self {
        Self {
            begun: None,
            stopped: None,
            requests: [0; 3],
            failed: BTreeMap::new(),
            samples: Vec::new(),
            skipped: 0,
            starved: Duration::ZERO,
            latencies: std::array::from_fn(|_| Latencies::default()),
            gaps: vec![[Gap::default(); 3]; ranges.max(1)],
        }
    }

    /// Records the start of a request.
    pub fn begin(&mut self, class: Class, range: usize, now: Instant) {
        self.gaps[range][class as usize].since.get_or_insert(now);
    }

    /// Records that the load has started or resumed.
    pub fn start(&mut self) {
        self.begun.get_or_insert_with(Instant::now);
        self.stopped = None;
        self.gaps.iter_mut().flatten().for_each(|gap| gap.since = None);
    }

    /// Records that the load has stopped.
    pub fn stop(&mut self) {
        let now = Instant::now();
        self.stopped = Some(now);
        self.gaps.iter_mut().flatten().for_each(|gap| gap.longest = gap.longest_at(now));
    }

    fn now(&self) -> Instant {
        self.stopped.unwrap_or_else(Instant::now)
    }

    /// Records the end of a request. A success that took longer than [`SLOW`] is counted as a failure.
    pub fn end(&mut self, class: Class, range: usize, began: Instant, outcome: Result<(), Failure>) {
        let (now, took) = (Instant::now(), began.elapsed());
        self.requests[class as usize] += 1;
        let outcome = if outcome.is_ok() && took > SLOW { Err(Failure::Slow) } else { outcome };
        if let Err(failure) = outcome {
            *self.failed.entry((class, failure)).or_default() += 1;
        }
        if matches!(outcome, Ok(()) | Err(Failure::Slow)) {
            self.latencies[class as usize].add(took);
            let gap = &mut self.gaps[range][class as usize];
            gap.longest = gap.longest_at(now);
            gap.since = None;
        }
    }

    /// Keeps the description of a failure if it is among the first of its kind.
    pub fn sample(&mut self, class: Class, failure: Failure, words: impl FnOnce() -> String) {
        if self.failed.get(&(class, failure)).is_none_or(|count| *count < SAMPLES_MAX) {
            let sample = format!("{class:?} {failure:?} at {} ms: {}", self.elapsed().as_millis(), words());
            self.samples.push(sample);
        }
    }

    /// Forgets the longest periods of unavailability (gaps) measured so far, so that the next fault is measured on its
    /// own.
    pub fn restart_gaps(&mut self) {
        self.gaps.iter_mut().flatten().for_each(|gap| gap.longest = Duration::ZERO);
    }

    /// Returns each range's longest gap for requests of this class.
    pub fn gaps(&self, class: Class) -> Vec<Duration> {
        let now = self.now();
        self.gaps.iter().map(|gaps| gaps[class as usize].longest_at(now)).collect()
    }

    /// Returns the number of ranges that have currently been unavailable to this class for at least `least`.
    pub fn unavailable_ranges(&self, class: Class, least: Duration) -> usize {
        let now = self.now();
        let stands = |gaps: &&[Gap; 3]| gaps[class as usize].since.is_some_and(|since| now - since >= least);
        self.gaps.iter().filter(stands).count()
    }

    /// Returns the latency that the fraction `share` of a class's successful requests did not exceed.
    pub fn percentile(&self, class: Class, share: f64) -> Duration {
        self.latencies[class as usize].percentile(share)
    }

    /// Returns the time from the load's first start until now, or until it was stopped.
    pub fn elapsed(&self) -> Duration {
        self.begun.map_or(Duration::ZERO, |begun| self.now() - begun)
    }
}

/// A latency histogram with buckets of 0.1 ms.
#[derive(Clone, Debug)]
struct Latencies {
    counts: Vec<u32>,
    total: u64,
}

/// The number of buckets. The last bucket also counts all longer latencies.
const STEPS: usize = 100_000;
const STEP: Duration = Duration::from_micros(100);

impl Default for Latencies {
    fn default() -> Self {
        Self { counts: vec![0; STEPS], total: 0 }
    }
}

impl Latencies {
    fn add(&mut self, took: Duration) {
        let step = (took.as_micros() / STEP.as_micros()) as usize;
        self.counts[step.min(STEPS - 1)] += 1;
        self.total += 1;
    }

    fn percentile(&self, share: f64) -> Duration {
        let rank = (self.total as f64 * share).ceil() as u64;
        let mut seen = 0;
        let step = self.counts.iter().position(|count| {
            seen += u64::from(*count);
            seen >= rank
        });
        STEP * step.map_or(0, |step| step as u32 + 1)
    }
}
