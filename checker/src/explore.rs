//! Explores one scenario of the replication model.

use std::{
    collections::{BTreeSet, HashMap},
    mem,
    time::{Duration, Instant},
};

use crate::{
    model::{Model, Scenario, Search},
    mutation::Mutation,
    search::{self, End, Searched, System},
    state::State,
    step::{Step, Violation},
    steps::{Outcome, successors},
    trace::Trace,
};

/// The result of exploring a scenario.
#[derive(Clone, Debug)]
pub struct Exploration {
    /// The number of distinct states seen.
    pub states: usize,
    /// The greatest distance of a state from the start, in steps. After a violation, the length of its trace.
    pub depth: usize,
    /// The kinds of steps that were taken.
    pub steps: BTreeSet<String>,
    /// The duration of the exploration.
    pub took: Duration,
    /// Whether the guarantees were kept.
    pub verdict: Verdict,
}

/// Whether the protocol kept its guarantees in a scenario.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// Every state was visited, without a violation.
    Holds,
    /// A step broke a guarantee.
    Violated {
        /// The broken guarantee.
        violation: Violation,
        /// A shortest sequence of steps that breaks it.
        trace: Trace,
    },
    /// The state limit was reached before any violation.
    Unfinished,
}

impl Exploration {
    /// Returns whether every state was visited without a violation.
    pub fn holds(&self) -> bool {
        matches!(self.verdict, Verdict::Holds)
    }

    /// Returns whether a step broke a guarantee.
    pub fn is_violated(&self) -> bool {
        matches!(self.verdict, Verdict::Violated { .. })
    }
}

/// Visits every state of the scenario, with at most one rule broken, until a guarantee is violated or `states_max` is
/// reached.
pub fn explore(scenario: &Scenario, broken: Option<Mutation>, search: Search, states_max: usize) -> Exploration {
    let started = Instant::now();
    let model = Model::new(scenario, broken, search);
    let initial = State::initial(scenario);
    let mut taken = HashMap::new();
    let Searched { states, depth, end } = search::search(&model, &initial, states_max, |step| {
        taken.entry(mem::discriminant(&step)).or_insert_with(|| step.kind());
    });
    let verdict = match end {
        End::Exhausted => Verdict::Holds,
        End::Unfinished => Verdict::Unfinished,
        End::Violated { violation, path, last } => {
            let mut trace = Trace::starting_at(&initial);
            let mut before = &initial;
            for (step, after) in &path {
                trace.push(*step, before, after);
                before = after;
            }
            trace.end_with(last);
            Verdict::Violated { violation, trace }
        }
    };
    Exploration { states, depth, steps: taken.into_values().collect(), took: started.elapsed(), verdict }
}

impl System for Model {
    type State = State;
    type Step = Step;
    type Violation = Violation;

    fn successors(&self, state: &State, found: &mut Vec<(Step, Outcome)>) {
        successors(state, self, found);
    }
}
