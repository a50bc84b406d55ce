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

/// What exploring came to.
#[derive(Clone, Debug)]
pub struct Exploration {
    /// How many different states were seen.
    pub states: usize,
    /// The most steps that a state is away from the start; with a violation, the length of its trace.
    pub depth: usize,
    /// The kinds of steps that were taken.
    pub steps: BTreeSet<String>,
    /// How long it took.
    pub took: Duration,
    /// Whether the protocol held.
    pub verdict: Verdict,
}

/// Whether the protocol held.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// Every state was visited.
    Holds,
    /// A step broke a promise.
    Violated {
        /// Which promise.
        violation: Violation,
        /// How it came to that.
        trace: Trace,
    },
    /// The limit of states was reached, and nothing broken up to there.
    Unfinished,
}

impl Exploration {
    /// Whether every state was visited and none breaks a promise.
    pub fn holds(&self) -> bool {
        matches!(self.verdict, Verdict::Holds)
    }

    /// Whether a step broke a promise.
    pub fn is_violated(&self) -> bool {
        matches!(self.verdict, Verdict::Violated { .. })
    }
}

/// Visits every state of the scenario, with one rule broken or none, until a promise breaks or `states_max` is reached.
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
