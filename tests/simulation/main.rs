//! The simulation: real nodes and routers, in a time and on a network that follow from a seed.
//!
//! ```text
//! one thread ── hosts (a runtime each, their turns) ── machines: node (with Raft, or under an authority) │ router + clients
//!      │             net (delays, cuts, breaks)              │
//!      └── chance (clock, randomness)                  invariants (each turn, of the answers, at rest)
//! ```
//!
//! The same seed gives the same run, to the last byte that arrives. Why not turmoil: a machine must be able to stand still while
//! time goes on, and what a cut held back must arrive afterwards, as TCP sees to. How to run it: docs/testing.md.
//!
//! Reading order: `chance` → `hosts` → `net` → `machines` → `authority` → `control` → `scenario` → `world` → `client`, `places`, `bank`, `movers`, `mirror` → `director` → `rest` →
//! `invariants` → `run`.
#![cfg(target_os = "linux")]

mod authority;
mod bank;
mod broken;
mod chance;
mod client;
mod control;
mod director;
mod fleet;
mod history;
mod hosts;
mod invariants;
#[path = "../harness/linear"]
#[expect(dead_code, unreachable_pub, reason = "it serves several suites")]
mod linear {
    pub mod judge;
    pub mod kinds;
}
mod logs;
mod machines;
mod mirror;
mod movers;
mod net;
mod places;
mod rest;
mod run;
mod scenario;
mod strike;
mod trace;
mod world;

use std::{env, fs};

use scenario::Scenario;

/// Seeds of a plain `cargo test`.
const SEEDS: u64 = 200;
/// Of one kind of trouble.
const KIND_SEEDS: u64 = 24;
/// A broken rule is found by one of so many seeds; most by one of the first.
const FOUND_WITHIN: u64 = 40;

/// Nothing goes wrong, so nothing may be wrong.
#[test]
fn calm() {
    let outcome = run::run(Scenario::calm(1), false);
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    assert!(outcome.events > 100, "clients were at work: {outcome:?}");
}

/// Everything goes wrong: `RINGHOLD_SEEDS` runs, or the one of `RINGHOLD_SEED`, with its trace.
#[test]
fn seeds() {
    let first = number("RINGHOLD_FIRST_SEED").unwrap_or(0);
    let range = match number("RINGHOLD_SEED") {
        Some(seed) => seed..seed + 1,
        None => first..first + number("RINGHOLD_SEEDS").unwrap_or(SEEDS),
    };
    let reports = fleet::reports(range, None, |report| {
        if let Some(complaint) = &report.complaint {
            println!("seed {}: {}\n{complaint}", report.seed, report.figures);
            println!("replay: RINGHOLD_SEED={} cargo test-slow --test simulation -- seeds --nocapture", report.seed);
        }
        false
    });
    let failed: Vec<u64> =
        reports.iter().filter(|report| report.complaint.is_some()).map(|report| report.seed).collect();
    assert!(failed.is_empty(), "{} of {} seeds failed: {failed:?}", failed.len(), reports.len());
}

/// Nodes 150 ms from each other go on without their leader.
#[test]
fn a_cluster_over_regions_survives_its_leaders() {
    all_serve(fleet::REGIONS);
}

/// What a node hears, or says, is lost for some seconds, and nobody has crashed. Of two nodes that are left to elect one of them the one with
/// less log once stood again and again, and the other one after it in the same terms.
#[test]
fn nodes_that_are_deaf_or_not_heard_hold_up_no_range() {
    all_serve(fleet::DEAF);
}

/// Whatever goes wrong, nobody stores what was loaded before a change of the key, or while somebody else had the right to load it.
#[test]
fn one_client_at_a_time_may_store_what_it_loaded() {
    all_serve(fleet::LOADS);
}

/// A node that was paused or cut off keeps its replicas of ranges that got no writes, whichever node crashes meanwhile.
#[test]
fn a_pause_beside_a_crash_loses_no_idle_range() {
    all_serve(fleet::IDLE);
}

/// With up to 500 ms per fsync on every node, the cluster forms, keeps its leader and serves while ranges move.
#[test]
fn equally_slow_disks_cost_no_leader() {
    all_serve(fleet::THROTTLED);
}

/// A node that is killed before or after any write of its Raft store starts again. The first 14 seeds cover each crash point once.
#[test]
fn a_node_that_is_killed_at_any_write_of_its_raft_store_starts_again() {
    all_serve(fleet::CRASH_POINTS);
}

/// The last voter becomes the leader, whichever node first gets the membership that the removed leader wrote.
#[test]
fn a_removed_leader_that_dies_while_the_voters_change_has_a_successor() {
    all_serve(fleet::REMOVAL);
}

/// While ranges are handed over as planned, no client sees a part of a transaction, and none fails.
#[test]
fn transactions_are_serializable_through_drains_joins_and_restarts() {
    all_serve(fleet::PLANNED);
}

/// Whatever goes wrong, each key is linearizable, a part stays only after "unknown", and no key stays held.
#[test]
fn transactions_under_faults_are_applied_once_or_reported_as_unknown() {
    all_serve(fleet::TRANSACTIONS);
}

/// Whatever goes wrong, the change feed skips nothing without a reset, and no local copy stays stale.
#[test]
fn copies_that_are_kept_by_the_change_feed_never_stay_stale() {
    all_serve(fleet::MIRRORS);
}

/// Moves, drains and restarts cause a connected listener no reset.
#[test]
fn planned_changes_do_not_reset_the_change_feed() {
    all_serve(fleet::PLANNED_MIRRORS);
}

/// Runs of one kind; shows for how long a range stood in each.
fn all_serve(kind: &str) {
    let reports = fleet::reports(0..KIND_SEEDS, Some(kind), |report| {
        println!("{kind}, seed {}: {}", report.seed, report.figures);
        report.complaint.iter().for_each(|complaint| println!("{complaint}"));
        false
    });
    assert!(reports.iter().all(|report| report.complaint.is_none()), "see above what was wrong");
}

/// A failure can be looked at again: the same seed gives the same trace, to the last byte that arrives.
#[test]
fn the_same_seed_is_the_same_run() {
    for seed in 0..4 {
        assert_eq!(fleet::report(seed, None), fleet::report(seed, None));
    }
}

/// A simulation that finds nothing would find nothing when something is wrong. The fail points of `RINGHOLD_RULE` (a comma between), or all. The same
/// runs find nothing while the rule is in force.
#[test]
fn each_broken_rule_is_found() {
    let rules: Vec<String> = match env::var("RINGHOLD_RULE") {
        Ok(asked) => asked.split(',').map(str::to_owned).collect(),
        Err(_) => broken::found().map(|point| format!("{point:?}")).collect(),
    };
    let (mut unfound, mut accused) = (Vec::new(), Vec::new());
    for rule in rules {
        let reports = fleet::reports(0..FOUND_WITHIN, Some(&rule), |report| report.complaint.is_some());
        let Some((seed, complaint)) = first_complaint(&reports) else {
            unfound.push(rule);
            continue;
        };
        println!("{rule}: seed {seed}: {complaint}");
        let reports = fleet::reports(0..seed + 1, Some(&format!("+{rule}")), |_| false);
        if let Some((seed, complaint)) = first_complaint(&reports) {
            accused.push(format!("{rule}, seed {seed}: {complaint}"));
        }
    }
    assert!(unfound.is_empty(), "nothing shows that these are broken: {unfound:?}");
    assert!(accused.is_empty(), "these hold, and something is wrong all the same: {accused:#?}");
}

#[test]
fn the_documentation_says_in_which_trouble_each_broken_rule_is_found() {
    let documented = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/checker/README.md"));
    let documented = documented.expect("the documentation is there");
    let table = broken::markdown();
    let missing: Vec<&str> = table.lines().filter(|row| !documented.contains(row)).collect();
    assert!(missing.is_empty(), "checker/README.md lacks these rows:\n{}", missing.join("\n"));
}

/// What other tests start as a process of its own.
#[test]
#[ignore = "a part of the others"]
fn one_run() {
    fleet::one_run();
}

/// The lowest seed with a violation, and its first one.
fn first_complaint(reports: &[fleet::Report]) -> Option<(u64, &str)> {
    let complaints = reports.iter().filter_map(|report| Some((report.seed, report.complaint.as_deref()?)));
    let (seed, complaint) = complaints.min_by_key(|(seed, _)| *seed)?;
    let is_it = |line: &&str| !line.is_empty() && !line.starts_with("running");
    Some((seed, complaint.lines().find(is_it).unwrap_or_default()))
}

fn number(name: &str) -> Option<u64> {
    env::var(name).ok()?.parse().ok()
}
