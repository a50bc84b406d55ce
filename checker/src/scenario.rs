//! The scenarios that are explored.

use crate::{
    message::WriteKind,
    model::{Budget, LeaseEnd, Scenario, Size},
};

const NONE: Budget = Budget {
    operations: 0,
    invalidations: 0,
    clears: 0,
    crashes: 0,
    stops: 0,
    duplicates: 0,
    late: 0,
    retries: 0,
    refills: 0,
    lease_ends: 0,
    removals: 0,
    joins: 0,
    retirements: 0,
    handovers: 0,
    leader_changes: 0,
    evictions: 0,
    resets: 0,
    cancels: 0,
};

const fn of(name: &'static str, nodes: u8, copies: u8, keys: u8, budget: Budget) -> Scenario {
    let (wishes, lease_end) = ([WriteKind::Set, WriteKind::Delete], LeaseEnd::TakesMembership);
    Scenario { name, nodes, copies, keys, budget, wishes, lease_end, retains: false, size: Size::Moderate }
}

const fn large(name: &'static str, nodes: u8, copies: u8, keys: u8, budget: Budget) -> Scenario {
    Scenario { size: Size::Large, ..of(name, nodes, copies, keys, budget) }
}

/// Makes the scenario's clients use conditional sets, which require that the key has no value.
const fn adding(scenario: Scenario) -> Scenario {
    Scenario { wishes: [WriteKind::Add, WriteKind::Delete], ..scenario }
}

/// Makes the scenario's clients add members to structures.
const fn editing(scenario: Scenario) -> Scenario {
    Scenario { wishes: [WriteKind::Edit, WriteKind::Delete], ..scenario }
}

/// Makes members stay in the range after their lease has expired (rule L9).
const fn keeping(scenario: Scenario) -> Scenario {
    Scenario { lease_end: LeaseEnd::TakesLead, ..scenario }
}

/// Makes nodes retain their records when a membership ends (rule C9).
const fn retaining(scenario: Scenario) -> Scenario {
    Scenario { retains: true, ..scenario }
}

/// All scenarios.
#[rustfmt::skip]
pub const ALL: &[Scenario] = &[
    of("join", 3, 2, 1, Budget { operations: 3, joins: 1, ..NONE }),
    of("join, crash", 3, 2, 1, Budget { operations: 2, joins: 1, crashes: 1, ..NONE }),
    of("failover", 3, 3, 1, Budget { operations: 3, lease_ends: 1, removals: 1, ..NONE }),
    of("failover twice", 3, 3, 1, Budget { operations: 2, lease_ends: 2, removals: 2, ..NONE }),
    of("retire", 3, 3, 1, Budget { operations: 3, retirements: 1, ..NONE }),
    of("handover", 3, 2, 1, Budget { operations: 3, handovers: 1, ..NONE }),
    of("handover, failover", 3, 2, 1, Budget { operations: 2, handovers: 1, lease_ends: 1, removals: 1, ..NONE }),
    of("rejoin", 2, 2, 1, Budget { operations: 3, lease_ends: 1, removals: 1, joins: 1, ..NONE }),
    of("rejoin twice", 3, 2, 1, Budget { operations: 2, lease_ends: 1, removals: 1, joins: 2, ..NONE }),
    of("restart", 2, 2, 1, Budget { operations: 2, crashes: 1, joins: 1, ..NONE }),
    of("crash, failover", 3, 3, 1, Budget { operations: 2, crashes: 1, lease_ends: 1, removals: 1, ..NONE }),
    of("retire, failover", 3, 3, 1, Budget { operations: 2, retirements: 1, lease_ends: 1, removals: 1, ..NONE }),
    of("handover, join", 3, 2, 1, Budget { operations: 2, handovers: 1, joins: 1, ..NONE }),
    of("join, failover", 3, 2, 1, Budget { operations: 2, joins: 1, lease_ends: 1, removals: 1, ..NONE }),
    of("retire, rejoin", 3, 2, 1, Budget { operations: 2, retirements: 1, joins: 1, ..NONE }),
    of("join, handover, retire", 3, 2, 1, Budget { operations: 2, joins: 1, handovers: 1, retirements: 1, ..NONE }),
    of("leader change", 3, 2, 1, Budget { operations: 2, lease_ends: 2, removals: 1, leader_changes: 2, ..NONE }),
    of("leader change, rejoin", 2, 2, 1, Budget { operations: 2, lease_ends: 2, removals: 2, leader_changes: 1, joins: 1, ..NONE }),
    of("nobody died", 2, 2, 1, Budget { operations: 3, lease_ends: 3, removals: 3, resets: 1, ..NONE }),
    of("last copy", 2, 2, 1, Budget { operations: 2, lease_ends: 2, removals: 2, crashes: 1, resets: 1, ..NONE }),
    of("reset", 2, 2, 1, Budget { operations: 3, crashes: 2, joins: 1, resets: 1, ..NONE }),
    of("clear", 3, 3, 1, Budget { operations: 2, clears: 1, lease_ends: 1, ..NONE }),
    of("clear, join", 3, 2, 1, Budget { operations: 2, clears: 1, joins: 1, ..NONE }),
    of("clear, first join", 2, 1, 1, Budget { operations: 2, clears: 1, joins: 1, ..NONE }),
    of("clear, failover", 3, 3, 1, Budget { operations: 2, clears: 1, lease_ends: 1, removals: 1, ..NONE }),
    of("clear, rejoin", 2, 2, 1, Budget { operations: 2, clears: 1, lease_ends: 1, removals: 1, joins: 1, ..NONE }),
    of("two keys, failover", 3, 3, 2, Budget { operations: 2, lease_ends: 1, removals: 1, ..NONE }),
    of("two keys, handover", 3, 2, 2, Budget { operations: 3, handovers: 1, ..NONE }),
    of("two keys, join", 3, 2, 2, Budget { operations: 2, joins: 1, ..NONE }),
    of("invalidate", 2, 2, 2, Budget { operations: 3, invalidations: 1, handovers: 1, ..NONE }),
    of("invalidate, join", 2, 1, 2, Budget { operations: 3, invalidations: 1, joins: 1, ..NONE }),
    of("invalidate, failover", 3, 3, 2, Budget { operations: 2, invalidations: 1, lease_ends: 1, removals: 1, ..NONE }),
    adding(of("conditions, failover", 3, 3, 1, Budget { operations: 3, lease_ends: 1, removals: 1, ..NONE })),
    adding(of("conditions, join, handover", 2, 1, 1, Budget { operations: 4, joins: 1, handovers: 1, ..NONE })),
    editing(of("members, failover", 3, 3, 1, Budget { operations: 2, lease_ends: 1, removals: 1, ..NONE })),
    editing(of("members, join, handover", 2, 1, 1, Budget { operations: 3, joins: 1, handovers: 1, ..NONE })),
    of("last copy, rejoin", 2, 2, 1, Budget { operations: 1, lease_ends: 1, removals: 1, crashes: 2, joins: 1, ..NONE }),
    of("join, given up, join", 3, 2, 1, Budget { operations: 2, joins: 2, cancels: 1, ..NONE }),
    of("joins again", 2, 1, 1, Budget { operations: 2, joins: 2, crashes: 1, ..NONE }),
    of("two keys, rejoin", 2, 2, 2, Budget { operations: 2, lease_ends: 1, removals: 1, joins: 1, ..NONE }),
    of("join, reset", 3, 1, 1, Budget { operations: 2, joins: 1, lease_ends: 1, resets: 1, ..NONE }),
    of("join, filled anew", 3, 2, 1, Budget { operations: 3, joins: 1, refills: 1, ..NONE }),
    of("handover, retry", 3, 2, 1, Budget { operations: 2, handovers: 1, retries: 1, ..NONE }),
    of("join, handover, retry", 2, 1, 1, Budget { operations: 2, joins: 1, handovers: 1, retries: 1, ..NONE }),
    of("failover, retry", 3, 3, 1, Budget { operations: 2, lease_ends: 1, removals: 1, retries: 1, ..NONE }),
    adding(of("late", 2, 2, 1, Budget { operations: 3, late: 1, retries: 1, ..NONE })),
    adding(of("handover twice, late", 2, 2, 1, Budget { operations: 3, late: 1, retries: 1, handovers: 2, ..NONE })),
    of("join, a duplicate", 3, 2, 1, Budget { operations: 3, joins: 1, duplicates: 1, ..NONE }),
    of("failover, a duplicate", 3, 3, 1, Budget { operations: 3, lease_ends: 1, removals: 1, duplicates: 1, ..NONE }),
    of("rejoin, a duplicate", 2, 2, 1, Budget { operations: 3, lease_ends: 1, removals: 1, joins: 1, duplicates: 1, ..NONE }),
    of("two keys, join, a duplicate", 2, 1, 2, Budget { operations: 3, joins: 1, duplicates: 1, ..NONE }),
    large("rejoin twice, three operations", 3, 2, 1, Budget { operations: 3, lease_ends: 1, removals: 1, joins: 2, ..NONE }),
    large("join, crash, failover", 3, 2, 1, Budget { operations: 2, joins: 1, crashes: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("join, handover, retire, failover", 3, 2, 1, Budget { operations: 2, joins: 1, handovers: 1, retirements: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("retire, failover, handover", 3, 3, 1, Budget { operations: 2, retirements: 1, lease_ends: 1, removals: 1, handovers: 1, ..NONE }),
    large("retire, failover, handover, three operations", 3, 3, 1, Budget { operations: 3, retirements: 1, lease_ends: 1, removals: 1, handovers: 1, ..NONE }),
    large("leader change, join, failover", 3, 2, 1, Budget { operations: 2, lease_ends: 2, removals: 2, leader_changes: 2, joins: 1, ..NONE }),
    large("join, failover, retry", 3, 2, 1, Budget { operations: 2, joins: 1, lease_ends: 1, removals: 1, retries: 1, ..NONE }),
    adding(large("conditions, failover twice, retry", 3, 3, 1, Budget { operations: 3, lease_ends: 2, removals: 2, retries: 1, ..NONE })),
    adding(of("conditions, join, handover twice, late", 2, 1, 1, Budget { operations: 3, joins: 1, handovers: 2, late: 1, retries: 1, ..NONE })),
    large("join, filled anew, failover", 3, 2, 1, Budget { operations: 3, joins: 1, refills: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("leader change, join, reset", 3, 1, 1, Budget { operations: 2, joins: 1, lease_ends: 2, removals: 1, leader_changes: 2, resets: 1, ..NONE }),
    of("two crashes, rejoin", 3, 3, 1, Budget { operations: 2, crashes: 2, joins: 1, ..NONE }),
    large("reset after failover", 3, 2, 1, Budget { operations: 2, lease_ends: 1, removals: 1, crashes: 1, joins: 1, resets: 1, ..NONE }),
    large("reset after failover, three operations", 3, 2, 1, Budget { operations: 3, lease_ends: 1, removals: 1, crashes: 1, joins: 1, resets: 1, ..NONE }),
    large("clear, join, failover", 3, 2, 1, Budget { operations: 2, clears: 1, joins: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("two clears, failover", 3, 3, 1, Budget { operations: 2, clears: 2, lease_ends: 1, removals: 1, ..NONE }),
    large("clear, handover, rejoin", 2, 2, 1, Budget { operations: 3, clears: 1, lease_ends: 1, removals: 1, joins: 1, handovers: 1, ..NONE }),
    large("two keys, join, failover", 3, 2, 2, Budget { operations: 2, joins: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("two keys, join, handover", 3, 2, 2, Budget { operations: 3, joins: 1, handovers: 1, ..NONE }),
    large("two keys, failover twice", 3, 3, 2, Budget { operations: 3, lease_ends: 2, removals: 2, ..NONE }),
    large("invalidate, join, failover", 3, 2, 2, Budget { operations: 2, invalidations: 1, joins: 1, lease_ends: 1, removals: 1, ..NONE }),
    large("invalidate, rejoin", 2, 2, 2, Budget { operations: 3, invalidations: 1, lease_ends: 1, removals: 1, joins: 1, ..NONE }),
    large("clear, invalidate, join", 3, 2, 2, Budget { operations: 2, clears: 1, invalidations: 1, joins: 1, ..NONE }),
    keeping(of("pause, crash", 2, 2, 1, Budget { operations: 2, lease_ends: 1, crashes: 1, removals: 1, ..NONE })),
    keeping(of("pause, cut off", 2, 2, 1, Budget { operations: 3, lease_ends: 3, removals: 2, ..NONE })),
    keeping(adding(of("pause, crash, retry", 2, 2, 1, Budget { operations: 3, lease_ends: 2, crashes: 1, retries: 1, ..NONE }))),
    keeping(of("pause, handover, crash", 2, 2, 1, Budget { operations: 2, lease_ends: 2, handovers: 1, crashes: 1, ..NONE })),
    keeping(of("pause, leader change", 2, 2, 1, Budget { operations: 2, lease_ends: 2, leader_changes: 1, ..NONE })),
    keeping(of("pause, restart, rejoin", 2, 2, 1, Budget { operations: 2, lease_ends: 1, crashes: 1, joins: 1, ..NONE })),
    keeping(of("pause, eviction, crash", 2, 2, 1, Budget { operations: 2, evictions: 1, lease_ends: 1, crashes: 1, ..NONE })),
    keeping(of("pause, invalidate, crash", 2, 2, 2, Budget { operations: 2, invalidations: 1, lease_ends: 1, crashes: 1, ..NONE })),
    keeping(of("pause, clear, crash", 2, 2, 1, Budget { operations: 2, clears: 1, lease_ends: 1, crashes: 1, ..NONE })),
    keeping(of("pause, retire, crash", 3, 3, 1, Budget { operations: 1, lease_ends: 1, retirements: 1, crashes: 1, ..NONE })),
    keeping(of("pause, reset", 2, 2, 1, Budget { operations: 2, lease_ends: 2, crashes: 1, resets: 1, joins: 1, ..NONE })),
    keeping(of("two pauses", 3, 3, 1, Budget { operations: 2, lease_ends: 2, ..NONE })),
    keeping(of("two pauses, crash", 3, 3, 1, Budget { operations: 1, lease_ends: 2, crashes: 1, ..NONE })),
    keeping(of("pause, join, pause", 3, 2, 1, Budget { operations: 1, lease_ends: 2, joins: 1, ..NONE })),
    keeping(of("pause, join, crash", 3, 2, 1, Budget { operations: 1, lease_ends: 1, joins: 1, crashes: 1, ..NONE })),
    of("stop, retire", 2, 2, 1, Budget { operations: 2, stops: 1, retirements: 1, ..NONE }),
    of("stop, join", 2, 1, 1, Budget { operations: 2, stops: 2, joins: 1, handovers: 1, ..NONE }),
    keeping(of("pause, stop", 2, 2, 1, Budget { operations: 2, stops: 2, ..NONE })),
    keeping(of("pause, stop, crash", 2, 2, 1, Budget { operations: 2, stops: 1, crashes: 1, ..NONE })),
    keeping(of("pause, stop, retry", 2, 2, 1, Budget { operations: 2, stops: 1, retries: 1, ..NONE })),
    keeping(of("pause, stop, clear", 2, 2, 1, Budget { operations: 2, stops: 1, clears: 1, ..NONE })),
    keeping(of("pause, stop, reset", 2, 2, 1, Budget { operations: 2, stops: 1, lease_ends: 1, resets: 1, ..NONE })),
    retaining(keeping(editing(of("pause, return", 2, 2, 1, Budget { operations: 3, lease_ends: 1, joins: 1, ..NONE })))),
    retaining(of("retire, stop, return", 2, 2, 1, Budget { operations: 2, retirements: 1, stops: 1, joins: 1, ..NONE })),
    retaining(of("retire, reset, return", 2, 2, 1, Budget { operations: 2, retirements: 1, crashes: 1, resets: 1, joins: 1, ..NONE })),
    retaining(of("two keys, return, filled anew", 2, 2, 2, Budget { operations: 2, retirements: 1, joins: 1, refills: 1, ..NONE })),
    keeping(large("two pauses, crash, two operations", 3, 3, 1, Budget { operations: 2, lease_ends: 2, crashes: 1, ..NONE })),
    keeping(large("pause, join, pause, two operations", 3, 2, 1, Budget { operations: 2, lease_ends: 2, joins: 1, ..NONE })),
    keeping(large("pause, join, crash, two operations", 3, 2, 1, Budget { operations: 2, lease_ends: 1, joins: 1, crashes: 1, ..NONE })),
    keeping(adding(large("two pauses, crash, retry", 3, 3, 1, Budget { operations: 2, lease_ends: 2, crashes: 1, retries: 1, ..NONE }))),
    keeping(large("two pauses, two keys", 3, 3, 2, Budget { operations: 2, lease_ends: 2, ..NONE })),
];

/// Returns the scenarios that are small enough for the tests.
pub fn moderate() -> impl Iterator<Item = &'static Scenario> {
    ALL.iter().filter(|scenario| !scenario.is_large())
}

/// Finds a scenario by its name.
pub fn named(name: &str) -> Option<&'static Scenario> {
    ALL.iter().find(|scenario| scenario.name == name)
}
