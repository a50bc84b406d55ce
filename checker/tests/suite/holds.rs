//! The model of holds, with every rule in force and with each removed.

use std::collections::BTreeSet;

use ringhold_checker::holds::{Mutation, SCENARIOS, Verdict, explore};

use crate::STATES_MAX;

/// All kinds of steps except `Wait`, which is a violation.
const STEPS: [&str; 22] = [
    "Acknowledge",
    "Acquire",
    "Ask",
    "Begin",
    "Close",
    "Deliver",
    "Duplicate",
    "Expire",
    "ExpireAbandoned",
    "Failover",
    "Fence",
    "FinishHandover",
    "Forget",
    "GiveUp",
    "Invalidate",
    "KillRouter",
    "LoseResponse",
    "ProposeHandover",
    "Read",
    "ReadReplica",
    "Reset",
    "Write",
];

#[test]
fn transactions_keep_their_guarantees_in_every_state_and_take_every_step() {
    let mut taken = BTreeSet::new();
    for scenario in SCENARIOS {
        let exploration = explore(scenario, None, STATES_MAX);
        assert_eq!(exploration.verdict, Verdict::Correct, "{}: {exploration}", scenario.name);
        taken.extend(exploration.steps);
    }
    assert_eq!(taken, STEPS.map(String::from).into());
}

#[test]
fn every_removed_rule_is_caught_as_the_documentation_says() {
    let documented = include_str!("../../README.md");
    for mutation in Mutation::ALL {
        let exploration = explore(mutation.scenario(), Some(*mutation), STATES_MAX);
        let row = exploration.markdown_row(*mutation).unwrap_or_else(|| panic!("{mutation:?}: {exploration}"));
        assert!(documented.contains(&row), "checker/README.md lacks this row of `ringhold-checker holds`:\n{row}");
    }
}
