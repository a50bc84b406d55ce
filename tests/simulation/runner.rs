//! Runs many seeds, each in its own process. Process-wide counters, such as tokio's task ids and seeds, then start from
//! scratch, so that a run depends only on its seed and not on earlier runs.

use std::{
    env,
    process::Command,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread,
};

use crate::{fail_points, logs, run, scenario::Scenario};

/// The environment variable that tells a child process what to run, as `seed` or `seed:rule`. `rule` names a fail point
/// or a special scenario.
const RUN: &str = "RINGHOLD_SIMULATED";
/// The names of the special scenarios. As the `rule` in [`RUN`], each selects the [`Scenario`] of the same name.
pub(crate) const LOADS: &str = "loads";
pub(crate) const REGIONS: &str = "regions";
pub(crate) const DEAF: &str = "deaf";
pub(crate) const IDLE: &str = "idle";
pub(crate) const THROTTLED: &str = "throttled";
pub(crate) const CRASH_POINTS: &str = "crash-points";
pub(crate) const REMOVAL: &str = "removal";
pub(crate) const ZONES: &str = "zones";
pub(crate) const BARE_MAJORITY: &str = "bare-majority";
pub(crate) const NEAREST: &str = "nearest";
pub(crate) const STORED: &str = "stored";
pub(crate) const SICK_STORES: &str = "sick-stores";
pub(crate) const WARM: &str = "warm";
pub(crate) const DICTIONARIES: &str = "dictionaries";
pub(crate) const OPERATIONS: &str = "operations";
pub(crate) const TRANSACTIONS: &str = "transactions";
pub(crate) const STORED_TRANSACTIONS: &str = "stored-transactions";
pub(crate) const INVALIDATIONS: &str = "invalidations";
pub(crate) const PLANNED: &str = "planned";
pub(crate) const MIRRORS: &str = "mirrors";
pub(crate) const PLANNED_MIRRORS: &str = "planned-mirrors";
/// The prefix of the line in which a child process prints its result.
const MARK: &str = "outcome of the run: ";

/// The result of a run in a child process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) seed: u64,
    /// The run's summary line: the hash of its trace, and its statistics.
    pub(crate) figures: String,
    /// The child's complete output, if the run failed.
    pub(crate) complaint: Option<String>,
}

/// Performs the run that the parent process has requested in [`RUN`], if any. This is the body of the test `one_run`.
pub(crate) fn one_run() {
    let Ok(asked) = env::var(RUN) else { return };
    let mut parts = asked.split(':');
    let seed = parts.next().and_then(|seed| seed.parse().ok()).expect("a seed is a number");
    let scenario = match parts.next() {
        Some(LOADS) => Scenario::loads(seed),
        Some(REGIONS) => Scenario::regions(seed),
        Some(DEAF) => Scenario::deaf(seed),
        Some(IDLE) => Scenario::idle(seed),
        Some(THROTTLED) => Scenario::throttled(seed),
        Some(CRASH_POINTS) => Scenario::crash_points(seed, seed),
        Some(REMOVAL) => Scenario::removal(seed),
        Some(ZONES) => Scenario::zones(seed),
        Some(BARE_MAJORITY) => Scenario::bare_majority(seed),
        Some(NEAREST) => Scenario::nearest(seed),
        Some(OPERATIONS) => Scenario::operations(seed, seed),
        Some(STORED) => Scenario::stored(seed, seed),
        Some(SICK_STORES) => Scenario::sick_stores(seed, seed),
        Some(WARM) => Scenario::warm(seed),
        Some(DICTIONARIES) => Scenario::dictionaries(seed),
        Some(TRANSACTIONS) => Scenario::transactions(seed),
        Some(STORED_TRANSACTIONS) => Scenario::stored_transactions(seed),
        Some(INVALIDATIONS) => Scenario::invalidations(seed),
        Some(PLANNED) => Scenario::planned(seed),
        Some(MIRRORS) => Scenario::mirrors(seed),
        Some(PLANNED_MIRRORS) => Scenario::planned_mirrors(seed),
        Some(rule) => fail_points::scenario(seed, rule),
        None => Scenario::of(seed),
    };
    logs::show();
    let outcome = run::run(scenario, env::var("RINGHOLD_SEED").is_ok());
    for violation in &outcome.violations {
        println!("{violation}");
    }
    println!(
        "{MARK}{:016x} {} calls, {} losses, {} ms, healed in {} ms, a range stood {} ms",
        outcome.trace_hash, outcome.events, outcome.losses, outcome.ended_ms, outcome.healing_ms, outcome.outage_ms
    );
    assert!(outcome.violations.is_empty(), "{} things were wrong", outcome.violations.len());
}

/// Runs one seed in a child process. `rule` names a fail point or a scenario.
pub(crate) fn report(seed: u64, rule: Option<&str>) -> Report {
    let asked = rule.map_or_else(|| seed.to_string(), |rule| format!("{seed}:{rule}"));
    let program = env::current_exe().expect("a test knows its program");
    let arguments = ["--exact", "one_run", "--ignored", "--nocapture"];
    let output = Command::new(program).args(arguments).env(RUN, asked).output().expect("the program can be started");
    let mut said = String::from_utf8_lossy(&output.stdout).into_owned();
    let figures = said.lines().find_map(|line| line.strip_prefix(MARK)).unwrap_or("it ended early").to_owned();
    said.push_str(&String::from_utf8_lossy(&output.stderr));
    Report { seed, figures, complaint: (!output.status.success()).then_some(said) }
}

/// Runs the seeds in parallel, one per processor, and stops early once `until` returns `true`. Returns the reports in
/// order of completion.
pub(crate) fn reports(
    seeds: std::ops::Range<u64>,
    rule: Option<&str>,
    until: impl Fn(&Report) -> bool + Sync,
) -> Vec<Report> {
    let (next, is_over, reports) = (AtomicU64::new(seeds.start), AtomicBool::new(false), Mutex::new(Vec::new()));
    let work = || {
        while !is_over.load(Relaxed) {
            let seed = next.fetch_add(1, Relaxed);
            if seed >= seeds.end {
                break;
            }
            let report = report(seed, rule);
            is_over.fetch_or(until(&report), Relaxed);
            reports.lock().expect("nobody panics with it").push(report);
        }
    };
    let workers = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    reports.into_inner().expect("nobody panics with it")
}
