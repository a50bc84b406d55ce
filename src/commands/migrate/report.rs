//! Counts the outcomes of the keys, and prints the final report.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{capacity::Capacity, doubts::Doubts, item::Problem, survey::Survey};
use crate::{commands::backup::counted, failure::Failure};

/// The number of example keys shown for each problem.
const EXAMPLES_MAX: usize = 3;
/// The number of keys shown for lists that kept changing while they were read. It is higher than [`EXAMPLES_MAX`],
/// because the user has to find the clients that write to each of these lists.
const CHANGING_LISTS_NAMED_MAX: usize = 1_000;
/// The length in bytes to which keys are truncated in the report.
const KEY_BYTES_SHOWN: usize = 80;

/// The number of keys with the same problem, and some examples.
#[derive(Debug, Default)]
struct Group {
    count: u64,
    examples: Vec<String>,
}

/// The outcome of a copy or of a dry run.
#[derive(Debug, Default)]
pub(super) struct Report {
    is_dry_run: bool,
    pub(super) copied: u64,
    /// The number of keys that `--on-conflict skip` left out because they already existed.
    pub(super) skipped: u64,
    /// The keys that expired or were deleted at the source during the copy.
    pub(super) expired: u64,
    pub(super) evicted: u64,
    /// The capacity that the keys need. Only a dry run computes it.
    pub(super) capacity: Capacity,
    /// The keys that were not copied, grouped by reason.
    problems: BTreeMap<String, Group>,
}

impl Report {
    pub(super) fn new(is_dry_run: bool) -> Self {
        Self { is_dry_run, ..Self::default() }
    }

    pub(super) fn add_problem(&mut self, database: u32, key: &[u8], problem: &Problem) {
        if matches!(problem, Problem::Gone) {
            self.expired += 1;
            return;
        }
        let group = self.problems.entry(problem.reason()).or_default();
        group.count += 1;
        let named_max = if matches!(problem, Problem::ListChanged) { CHANGING_LISTS_NAMED_MAX } else { EXAMPLES_MAX };
        if group.examples.len() < named_max {
            let start = &key[..key.len().min(KEY_BYTES_SHOWN)];
            let shown = str::from_utf8(start)
                .map_or_else(|_| format!("\"{}\"", start.escape_ascii()), |text| format!("{text:?}"));
            let more = if start.len() < key.len() { "…" } else { "" };
            let detail = problem.detail().map(|detail| format!(": {detail}")).unwrap_or_default();
            group.examples.push(format!("{shown}{more} in database {database}{detail}"));
        }
    }

    /// Counts rejected keys that the import response did not list individually.
    pub(super) fn add_rejected(&mut self, count: u64) {
        if count > 0 {
            self.problems.entry(Problem::Rejected(None).reason()).or_default().count += count;
        }
    }

    fn failed(&self) -> u64 {
        self.problems.values().map(|group| group.count).sum()
    }

    fn fits(&self) -> bool {
        self.capacity.tightest().iter().all(|limit| limit.fits())
    }

    /// Fails if any key was not copied (or in a dry run would not be), or may have been missed.
    pub(super) fn check(&self, allows_eviction: bool, doubts: &Doubts) -> Result<(), Failure> {
        let mut errors = Vec::new();
        if self.failed() > 0 {
            let verb = if self.is_dry_run { "cannot" } else { "could not" };
            errors.push(format!("{} {verb} be copied", counted(self.failed(), "key")));
        }
        if !self.fits() && !allows_eviction {
            errors.push("the keys do not fit into the cache".into());
        }
        errors.extend(doubts.check().err().map(|failure| failure.text()));
        if errors.is_empty() { Ok(()) } else { Err(Failure::failed(errors.join(", and "))) }
    }

    pub(super) fn to_text(&self, survey: &Survey) -> String {
        let verb = if self.is_dry_run { "Would copy" } else { "Copied" };
        let mut text = format!("{verb} {}", counted(self.copied, "key"));
        for (count, outcome) in [
            (self.skipped, "existed already"),
            (self.expired, "expired or were deleted meanwhile"),
            (self.evicted, "items were evicted"),
        ] {
            if count > 0 {
                text += &format!("; {count} {outcome}");
            }
        }
        text += if self.is_dry_run { ". Nothing was changed." } else { "." };
        for (reason, Group { count, examples }) in &self.problems {
            text += &format!("\n\nLeft out {}: {reason}.\n  {}", counted(*count, "key"), examples.join("\n  "));
        }
        let limits: Vec<_> = self.capacity.tightest().iter().map(|limit| limit.describe() + ".").collect();
        if !limits.is_empty() {
            let verdict = if self.fits() { "fit" } else { "do not fit" };
            text += &format!("\n\nThe keys {verdict}, replicas included:\n  {}", limits.join("\n  "));
        }
        if self.is_dry_run && !survey.missing_commands.is_empty() {
            text += "\n\nClients of the source have used commands that Ringhold does not have:";
            for (name, calls) in &survey.missing_commands {
                text += &format!("\n  {name} ({})", counted(*calls, "call"));
            }
        }
        text
    }

    /// Returns the report as JSON. `is_complete` says whether the copy ran to its end.
    pub(super) fn to_json(&self, survey: &Survey, doubts: &Doubts, is_complete: bool) -> Value {
        let problem =
            |(reason, group): (_, &Group)| json!({"reason": reason, "count": group.count, "examples": group.examples});
        json!({
            "dry_run": self.is_dry_run,
            "complete": is_complete && doubts.is_empty(),
            "copied_count": self.copied,
            "skipped_count": self.skipped,
            "expired_count": self.expired,
            "failed_count": self.failed(),
            "evicted_count": self.evicted,
            "problems": self.problems.iter().map(problem).collect::<Vec<_>>(),
            "fits": self.is_dry_run.then(|| self.fits()),
            "limits": self.capacity.tightest(),
            "missing_commands": survey.missing_commands,
            "warnings": survey.warnings.iter().chain(doubts.reasons()).collect::<Vec<_>>(),
            "doubts": doubts.to_json(),
        })
    }
}
