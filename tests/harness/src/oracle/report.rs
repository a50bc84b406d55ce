//! The results of a load, with the assertions that tests make on them.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fmt,
    fs::File,
    io::Write,
    path::Path,
    thread,
    time::Duration,
};

use super::{
    book::Book,
    stats::{Class, Failure},
    violation::{Violation, ViolationKind},
};

/// If a busy machine kept the load's thread from running for more than this fraction of the time, failed requests do
/// not fail the test.
const STARVED_SHARE: f64 = 0.02;

/// The environment variable that selects the larger and longer version of the fault suite.
pub const LONG: &str = "RINGHOLD_LONG";

/// The environment variable that names a file to which tests append the results of their availability checks. From it,
/// CI learns which failures were excused because the machine was too busy.
const VERDICTS: &str = "RINGHOLD_VERDICTS";

/// Returns whether the documented failover times are checked exactly, and no failure is excused. This is so for a release
/// build and in the long version of the suite, which both need a machine that does nothing else.
pub fn is_exact() -> bool {
    env::var_os(LONG).is_some() || crate::process::release_binary().is_some()
}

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
    pub skipped: u64,
    /// The total time for which the load's thread was due to run but was not scheduled.
    pub starved: Duration,
    /// The number of writes whose outcome is still unknown.
    pub unknown: u64,
    /// The total number of keys.
    pub keys: usize,
    /// The number of violations of each kind.
    pub violation_counts: BTreeMap<ViolationKind, u64>,
    /// The first violations, with their details.
    pub violations: Vec<Violation>,
    /// The p50 and p99 latency of successful requests, by class.
    pub latencies: [(Duration, Duration); 3],
    /// The longest time for which each range was unavailable, indexed by request class and then by range.
    gaps: [Vec<Duration>; 3],
}

impl Report {
    pub(super) fn of(book: &Book) -> Self {
        let stats = &book.stats;
        Self {
            elapsed: stats.elapsed(),
            requests: stats.requests,
            failed: stats.failed.clone(),
            samples: stats.samples.clone(),
            skipped: stats.skipped,
            starved: stats.starved,
            unknown: book.registers.unknown() as u64 + book.counters.unknown() as u64,
            keys: book.registers.len() + book.counters.len() + book.races.keys().count(),
            violation_counts: book.violation_counts.clone(),
            violations: book.violations.clone(),
            latencies: Class::ALL.map(|class| (stats.percentile(class, 0.5), stats.percentile(class, 0.99))),
            gaps: Class::ALL.map(|class| stats.gaps(class)),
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
        self.count(&[ViolationKind::Lost])
    }

    /// Returns the number of reads that returned a value older than an earlier acknowledged write or read.
    pub fn stale(&self) -> u64 {
        self.count(&[ViolationKind::Stale, ViolationKind::WentBack, ViolationKind::Resurrected])
    }

    fn count(&self, wrong: &[ViolationKind]) -> u64 {
        wrong.iter().filter_map(|wrong| self.violation_counts.get(wrong)).sum()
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
    pub fn assert_consistent(&self) {
        assert!(self.violation_counts.is_empty(), "{:?}\n{:#?}", self.violation_counts, self.violations);
    }

    /// Asserts that an expectation about availability `holds`, unless the load's thread was starved.
    ///
    /// On a machine that busy, nodes cannot renew their leases in time, so failures say nothing about the code.
    /// Consistency violations are never excused, and neither is anything in an [exact](is_exact) run.
    /// The verdict is appended to the file that `RINGHOLD_VERDICTS` names.
    #[track_caller]
    pub fn assert_unless_starved(&self, holds: bool, failure: &str) {
        let is_starved = self.starved > self.elapsed.mul_f64(STARVED_SHARE) && !is_exact();
        assert!(holds || is_starved, "{failure}");
        if !holds {
            println!("  NOT JUDGED, because the machine was too busy with other things: {failure}");
        }
        if let Some(path) = env::var_os(VERDICTS) {
            append_verdict(Path::new(&path), if holds { "passed" } else { "excused" });
        }
    }

    /// Asserts that no request failed, [unless the load's thread was starved](Self::assert_unless_starved).
    #[track_caller]
    pub fn assert_no_request_failed(&self) {
        self.assert_unless_starved(self.failed.is_empty(), &format!("requests failed: {:?}", self.failed));
    }

    /// Asserts that all non-strict reads succeeded,
    /// [unless the load's thread was starved](Self::assert_unless_starved). Any in-sync replica can serve such a read.
    #[track_caller]
    pub fn assert_no_read_failed(&self) {
        self.assert_unless_starved(self.failures(Class::Fresh) == 0, &format!("reads failed: {:?}", self.failed));
    }
}

/// Appends a line with the current test's name and the verdict. The test runner names each thread after its test.
fn append_verdict(path: &Path, verdict: &str) {
    let line = format!("{} {verdict}\n", thread::current().name().unwrap_or("unnamed"));
    let file = File::options().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the file of verdicts can be written");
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
            self.count(&[ViolationKind::CountedTwice, ViolationKind::WonTwice]),
            self.count(&[ViolationKind::NeverWritten, ViolationKind::Refused]),
            self.unknown,
            self.skipped,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verdict_is_a_line_with_the_name_of_its_test() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("verdicts");
        append_verdict(&path, "passed");
        append_verdict(&path, "excused");
        let test = "oracle::report::tests::each_verdict_is_a_line_with_the_name_of_its_test";
        assert_eq!(std::fs::read_to_string(path).unwrap(), format!("{test} passed\n{test} excused\n"));
    }
}
