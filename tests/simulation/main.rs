//! A deterministic simulation: real nodes and routers run with a clock and a network that depend only on a seed.
//!
//! ```text
//! one thread ── hosts (a runtime each, run in turn) ── machines: node (with Raft or an authority) │ router + clients
//!      │             net (delays, partitions, resets)        │
//!      └── determinism (clock, randomness)             invariants (during the run, on the history, after convergence)
//! ```
//!
//! The same seed reproduces a run byte for byte. The simulation does not use turmoil, because it must be able to pause
//! a host while time advances, and to deliver held-back data after a partition heals, as TCP does.
//! docs/internals/testing.md explains how to run it.
//!
//! Reading order: `determinism` → `hosts` → `net`, `store` → `machines` → `authority` → `control` → `scenario` → `world` →
//! `client`, `places`, `bank`, `movers`, `documents`, `mirror` → `director` → `convergence` → `invariants` → `run`.
#![cfg(target_os = "linux")]

mod authority;
mod bank;
mod client;
mod control;
mod convergence;
mod determinism;
mod director;
mod documents;
mod fail_points;
mod history;
mod hosts;
mod invariants;
mod logs;
mod machines;
mod mirror;
mod movers;
mod net;
mod places;
mod run;
mod runner;
mod scenario;
mod store;
mod strike;
mod trace;
mod world;

use std::{env, fs};

use scenario::Scenario;

/// The number of random seeds that run by default.
const SEEDS: u64 = 200;
/// The number of seeds for each special scenario, unless `RINGHOLD_SCENARIO_SEEDS` is set.
const KIND_SEEDS: u64 = 24;
/// The number of seeds within which each fail point must be detected. Any change to the product reshuffles the runs, so
/// a fail point's scenario should detect it in about a fifth of the seeds or more.
const FOUND_WITHIN: u64 = 40;

/// A run without faults has no violations.
#[test]
fn calm() {
    let outcome = run::run(Scenario::calm(1), false);
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    assert!(outcome.events > 100, "clients were at work: {outcome:?}");
}

/// Runs `RINGHOLD_SEEDS` seeds with random faults, or only `RINGHOLD_SEED`, with its trace.
#[test]
fn seeds() {
    let first = number("RINGHOLD_FIRST_SEED").unwrap_or(0);
    let range = match number("RINGHOLD_SEED") {
        Some(seed) => seed..seed + 1,
        None => first..first + number("RINGHOLD_SEEDS").unwrap_or(SEEDS),
    };
    let reports = runner::reports(range, None, |report| {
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

/// A cluster whose nodes are 150 ms apart keeps serving when its leader crashes.
#[test]
fn a_cluster_over_regions_survives_its_leaders() {
    all_serve(runner::REGIONS);
}

/// A node's incoming or outgoing messages are lost for some seconds, without any crash. The remaining two nodes must
/// elect a leader, even though the one with the shorter log may keep starting elections in the same terms as the other.
#[test]
fn nodes_that_are_deaf_or_not_heard_hold_up_no_range() {
    all_serve(runner::DEAF);
}

/// Under any faults, a loaded value is rejected if the key was changed or claimed by another client after the loader's
/// claim was granted.
#[test]
fn one_client_at_a_time_may_store_what_it_loaded() {
    all_serve(runner::LOADS);
}

/// A node that was paused or cut off keeps its replicas of ranges that got no writes, whichever node crashes meanwhile.
#[test]
fn a_pause_beside_a_crash_loses_no_idle_range() {
    all_serve(runner::IDLE);
}

/// With up to 500 ms per fsync on every node, the cluster forms, keeps its leader and serves while ranges move.
#[test]
fn equally_slow_disks_cost_no_leader() {
    all_serve(runner::THROTTLED);
}

/// A node that is killed before or after any write of its Raft store starts again. The first 14 seeds cover each crash
/// point once.
#[test]
fn a_node_that_is_killed_at_any_write_of_its_raft_store_starts_again() {
    all_serve(runner::CRASH_POINTS);
}

/// The leader of three nodes is removed and dies during the change of voters, which leaves one voter. That voter must
/// become the leader, whichever of the two survivors received the new Raft membership first.
#[test]
fn a_removed_leader_that_dies_while_the_voters_change_has_a_successor() {
    all_serve(runner::REMOVAL);
}

/// In whatever order the nodes of three zones have joined, each zone can crash or be cut off.
#[test]
fn any_one_of_three_zones_can_fail() {
    all_serve(runner::ZONES);
}

/// Two nodes that stop together lose nothing, even if a pause interrupts the majority that needs their votes. If
/// they stop just after two others have crashed, their votes must not move to the crashed nodes.
#[test]
fn stops_in_a_bare_majority_lose_nothing() {
    all_serve(runner::BARE_MAJORITY);
}

/// Under any faults, reads from the replica in a router's own zone never go back in time.
#[test]
fn reads_from_the_nearest_replica_are_never_stale() {
    all_serve(runner::NEAREST);
}

/// Nodes that save their ranges lose none through clean stops in any order, and bring nothing back under any faults.
#[test]
fn saved_ranges_survive_a_full_stop_and_resurrect_nothing() {
    all_serve(runner::WARM);
}

/// Written-through and written-behind items survive power cuts with late nodes and wrong clocks, and no older row returns.
#[test]
fn stored_items_survive_power_cuts() {
    all_serve(runner::STORED);
}

/// Stores that fail, stall, fill up, lose rows or damage them cost no acknowledged write, also on full nodes and in a power cut.
#[test]
fn stored_items_survive_sick_stores() {
    all_serve(runner::SICK_STORES);
}

/// Retraining races with crashes, fills, catching up, clears and warm restarts. No compressed value becomes unreadable, and all
/// nodes end up with a dictionary.
#[test]
fn compressed_values_stay_readable_while_dictionaries_change() {
    all_serve(runner::DICTIONARIES);
}

/// Restoring or wiping one data folder, exchanging addresses and stopping in any order lose and resurrect nothing.
#[test]
fn ordinary_operations_lose_nothing() {
    all_serve(runner::OPERATIONS);
}

/// During planned handovers, no client sees a partial transaction, and no transaction fails.
#[test]
fn transactions_are_serializable_through_drains_joins_and_restarts() {
    all_serve(runner::PLANNED);
}

/// Under any faults, transactions are all or nothing and serializable, and no key stays held.
#[test]
fn transactions_under_faults_are_whole_and_serializable() {
    all_serve(runner::TRANSACTIONS);
}

/// Under any faults, transactions on items that are written through or behind are all or nothing, and serializable.
#[test]
fn transactions_on_stored_items_are_whole_and_serializable() {
    all_serve(runner::STORED_TRANSACTIONS);
}

/// Invalidations that share a walk miss no acknowledged write, end the loads that they cover, and let no transaction carry
/// an item past them.
#[test]
fn shared_invalidations_race_with_loaders_transactions_and_failovers() {
    all_serve(runner::INVALIDATIONS);
}

/// Under any faults, the change feed skips no event without a reset, and no client-side copy stays stale.
#[test]
fn copies_that_are_kept_by_the_change_feed_never_stay_stale() {
    all_serve(runner::MIRRORS);
}

/// Range moves, drains and restarts do not reset a connected listener.
#[test]
fn planned_changes_do_not_reset_the_change_feed() {
    all_serve(runner::PLANNED_MIRRORS);
}

/// Runs the seeds of one special scenario, prints each run's summary, and asserts that none has a violation.
fn all_serve(kind: &str) {
    let reports = runner::reports(0..number("RINGHOLD_SCENARIO_SEEDS").unwrap_or(KIND_SEEDS), Some(kind), |report| {
        println!("{kind}, seed {}: {}", report.seed, report.figures);
        report.complaint.iter().for_each(|complaint| println!("{complaint}"));
        false
    });
    assert!(reports.iter().all(|report| report.complaint.is_none()), "see above what was wrong");
}

/// Failures are reproducible: the same seed produces the same trace, byte for byte.
#[test]
fn the_same_seed_is_the_same_run() {
    for seed in 0..4 {
        assert_eq!(runner::report(seed, None), runner::report(seed, None));
    }
}

/// Checks that the simulation can detect bugs: each fail point must cause a violation, and the same runs must pass
/// without it. `RINGHOLD_RULE` can select a comma-separated list of fail points.
#[test]
fn each_broken_rule_is_found() {
    let rules: Vec<String> = match env::var("RINGHOLD_RULE") {
        Ok(asked) => asked.split(',').map(str::to_owned).collect(),
        Err(_) => fail_points::found().map(|point| format!("{point:?}")).collect(),
    };
    let (mut unfound, mut accused) = (Vec::new(), Vec::new());
    for rule in rules {
        let reports = runner::reports(0..FOUND_WITHIN, Some(&rule), |report| report.complaint.is_some());
        let Some((seed, complaint)) = first_complaint(&reports) else {
            unfound.push(rule);
            continue;
        };
        println!("{rule}: seed {seed}: {complaint}");
        let reports = runner::reports(0..seed + 1, Some(&format!("+{rule}")), |_| false);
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
    let table = fail_points::markdown();
    let missing: Vec<&str> = table.lines().filter(|row| !documented.contains(row)).collect();
    assert!(missing.is_empty(), "checker/README.md lacks these rows:\n{}", missing.join("\n"));
}

/// The entry point of the child processes that the other tests start.
#[test]
#[ignore = "a part of the others"]
fn one_run() {
    runner::one_run();
}

/// Returns the lowest seed that has a violation, and that seed's first violation.
fn first_complaint(reports: &[runner::Report]) -> Option<(u64, &str)> {
    let complaints = reports.iter().filter_map(|report| Some((report.seed, report.complaint.as_deref()?)));
    let (seed, complaint) = complaints.min_by_key(|(seed, _)| *seed)?;
    let is_it = |line: &&str| !line.is_empty() && !line.starts_with("running");
    Some((seed, complaint.lines().find(is_it).unwrap_or_default()))
}

fn number(name: &str) -> Option<u64> {
    env::var(name).ok()?.parse().ok()
}
