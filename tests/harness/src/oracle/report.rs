//! The results of a load, with the assertions that tests make on them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use super::{
    book::Book,
    figures::{Class, Failure},
    violation::{Violation, Wrong},
};

/// The fraction of a load's duration for which its thread may be starved before failed requests are excused.
const STARVED_SHARE: f64 = 0.02;

/// The environment variable that selects the larger and longer version of the fault suite.
pub const LONG: &str = "RINGHOLD_LONG";

/// A snapshot of a load's statistics and violations.
#[derive(Clone, Debug)]
pub struct Report {
    /// How long the load has run.
    pub elapsed: Duration,
    /// The number of completed requests, by class.
    pub requests: [u64; 3],
    /// The number of failed requests, by class and kind of failure.
    pub failed: BTreeMap<(Class, Failure), u64>,
    /// Descriptions of the first failures of each kind.
    pub samples: Vec<String>,
    /// The number of requests that were skipped because too many were already in flight.
    pub held_back: u64,
    /// The total time for which the load's thread was due to run but was not scheduled.
    pub starved: Duration,
    /// The number of writes whose outcome is still unknown.
    pub unknown: u64,
    /// The total number of keys.
    pub keys: usize,
    /// The number of violations of each kind.
    pub wrong: BTreeMap<Wrong, u64>,
    /// The first violations, with their details.
    pub violations: Vec<Violation>,
    /// The p50 and p99 latency of successful requests, by class.
    pub latencies: [(Duration, Duration); 3],
    /// The longest gaps, indexed by class and then by range.
    gaps: [Vec<Duration>; 3],
}

impl Report {
    pub(super) fn of(book: &Book) -> Self {
        let figures = &book.figures;
        Self {
            elapsed: figures.elapsed(),
            requests: figures.requests,
            failed: figures.failed.clone(),
            samples: figures.samples.clone(),
            held_back: figures.held_back,
            starved: figures.starved,
            unknown: book.registers.wild() as u64 + book.counters.unknown() as u64,
            keys: book.registers.len() + book.counters.len() + book.claims.keys().count(),
            wrong: book.wrong.clone(),
            violations: book.violations.clone(),
            latencies: Class::ALL.map(|class| (figures.percentile(class, 0.5), figures.percentile(class, 0.99))),
            gaps: Class::ALL.map(|class| figures.gaps(class)),
        }
    }

    /// Returns the number of failed requests of a class.
    pub fn failures(&self, class: Class) -> u64 {
        self.failed.iter().filter(|((of, _), _)| *of == class).map(|(_, count)| count).sum()
    }

    /// Returns the number of failed requests, not counting those that were merely slow.
    pub fn unanswered(&self) -> u64 {
        self.failed.iter().filter(|((_, failure), _)| *failure != Failure::Slow).map(|(_, count)| count).sum()
    }

    /// Returns the number of reads that missed a value that had to exist.
    pub fn lost(&self) -> u64 {
        self.count(&[Wrong::Lost])
    }

    /// Returns the number of reads that returned a value older than an earlier acknowledged write or read.
    pub fn stale(&self) -> u64 {
        self.count(&[Wrong::Stale, Wrong::WentBack, Wrong::Resurrected])
    }

    fn count(&self, wrong: &[Wrong]) -> u64 {
        wrong.iter().filter_map(|wrong| self.wrong.get(wrong)).sum()
    }

    /// Returns the longest time for which any range was unavailable to a class of requests.
    pub fn gap(&self, class: Class) -> Duration {
        self.gaps[class as usize].iter().copied().max().unwrap_or_default()
    }

    /// Like [`Self::gap`], but considers only the given ranges.
    pub fn gap_in(&self, class: Class, ranges: &BTreeSet<usize>) -> Duration {
        ranges.iter().filter_map(|range| self.gaps[class as usize].get(*range)).copied().max().unwrap_or_default()
    }

    /// Asserts that no response violated consistency.
    #[track_caller]
    pub fn assert_right(&self) {
        assert!(self.wrong.is_empty(), "{:?}\n{:#?}", self.wrong, self.violations);
    }

    /// Returns whether failed requests are excused because the load's thread was starved. On a machine that busy, nodes
    /// cannot renew their leases in time, so failures say nothing about the code. Consistency violations are never
    /// excused, and neither is anything in the long version of the suite, which needs a dedicated machine.
    pub fn is_excused(&self) -> bool {
        let is_starved = self.starved > self.elapsed.mul_f64(STARVED_SHARE) && std::env::var_os(LONG).is_none();
        if is_starved {
            println!(
                "  NOT JUDGED: requests failed, but the machine was too busy with other things: {:?}",
                self.failed
            );
        }
        is_starved
    }

    /// Asserts that no request failed, unless failures are [excused](Self::is_excused).
    #[track_caller]
    pub fn assert_all_answered(&self) {
        assert!(self.failed.is_empty() || self.is_excused(), "requests failed: {:?}", self.failed);
    }

    /// Asserts that no read failed that any replica could have served, unless failures are [excused](Self::is_excused).
    #[track_caller]
    pub fn assert_reads_answered(&self) {
        let has_failed = self.failures(Class::Fresh) > 0;
        assert!(!has_failed || self.is_excused(), "reads failed: {:?}", self.failed);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests: u64 = self.requests.iter().sum();
        let rate = requests as f64 / self.elapsed.as_secs_f64().max(0.001);
        writeln!(
            f,
            "  {requests} requests in {:.1} s ({rate:.0}/s) on {} keys; lost {}, stale {}, done twice {}, strange {}; \
             unknown outcomes {}, held back {}, starved {:.1} s",
            self.elapsed.as_secs_f64(),
            self.keys,
            self.lost(),
            self.stale(),
            self.count(&[Wrong::CountedTwice, Wrong::WonTwice]),
            self.count(&[Wrong::NeverWritten, Wrong::Refused]),
            self.unknown,
            self.held_back,
            self.starved.as_secs_f64(),
        )?;
        for class in Class::ALL {
            let (half, most) = self.latencies[class as usize];
            let failed = self.failed.iter().filter(|((of, _), _)| *of == class);
            let kinds: Vec<String> = failed.map(|((_, failure), count)| format!("{failure:?} {count}")).collect();
            writeln!(
                f,
                "  {class:?}: {} requests, {} failed [{}], p50 {:.1} ms, p99 {:.1} ms, longest gap of a range {} ms",
                self.requests[class as usize],
                self.failures(class),
                kinds.join(", "),
                half.as_secs_f64() * 1e3,
                most.as_secs_f64() * 1e3,
                self.gap(class).as_millis(),
            )?;
        }
        self.samples.iter().try_for_each(|sample| writeln!(f, "  {sample}"))
    }
}
