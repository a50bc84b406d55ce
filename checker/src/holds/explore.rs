//! Explores one scenario of the hold model.

use std::{
    collections::{BTreeSet, HashMap},
    fmt, mem,
};

use super::{
    history::Violation,
    intents::{self, Intents},
    mutation::Mutation,
    scenario::Scenario,
    state::{Model, State},
};
use crate::search::{End, Searched, System, search};

/// The result of exploring a scenario.
#[derive(Clone, Debug)]
pub struct Exploration {
    /// The number of distinct states seen.
    pub states: usize,
    /// The names of the kinds of steps that were taken.
    pub steps: BTreeSet<String>,
    /// Whether the guarantees were kept.
    pub verdict: Verdict,
}

/// Whether the guarantees were kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every state was visited, without a violation.
    Correct,
    /// A guarantee was broken.
    Violated {
        /// The broken guarantee.
        violation: Violation,
        /// A shortest sequence of steps that breaks it, as sentences.
        trace: Vec<String>,
    },
    /// The limit of states was reached before any violation.
    Unfinished,
}

/// Visits every state of the scenario until a guarantee is broken or `states_max` is passed.
pub fn explore(scenario: &'static Scenario, mutation: Option<Mutation>, states_max: usize) -> Exploration {
    let model = Model { scenario, mutation };
    match scenario.has_intents {
        true => explore_from(&Intents(model), &intents::State::initial(), states_max),
        false => explore_from(&model, &State::initial(), states_max),
    }
}

fn explore_from<S>(system: &S, initial: &S::State, states_max: usize) -> Exploration
where
    S: System<Violation = Violation, Step: fmt::Debug + fmt::Display>,
{
    let mut taken = HashMap::new();
    let Searched { states, end, .. } = search(system, initial, states_max, |step| {
        let name = || format!("{step:?}").chars().take_while(char::is_ascii_alphabetic).collect();
        taken.entry(mem::discriminant(&step)).or_insert_with(name);
    });
    let verdict = match end {
        End::Exhausted => Verdict::Correct,
        End::Unfinished => Verdict::Unfinished,
        End::Violated { violation, path, last } => {
            let steps = path.iter().map(|(step, _)| step).chain([&last]);
            Verdict::Violated { violation, trace: steps.map(ToString::to_string).collect() }
        }
    };
    Exploration { states, steps: taken.into_values().collect(), verdict }
}

impl Exploration {
    /// Returns the mutation's row in the table of `checker/README.md`, or `None` if the mutation was not caught.
    pub fn markdown_row(&self, mutation: Mutation) -> Option<String> {
        let Verdict::Violated { violation, trace } = &self.verdict else { return None };
        let (description, scenario, depth) = (mutation.description(), mutation.scenario().name, trace.len());
        Some(format!("| `{mutation:?}` | {description} | {scenario} | {depth} | {violation} |"))
    }
}

impl fmt::Display for Exploration {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} states: ", self.states)?;
        match &self.verdict {
            Verdict::Correct => write!(out, "correct"),
            Verdict::Unfinished => write!(out, "NOT FINISHED"),
            Verdict::Violated { violation, trace } => {
                write!(out, "{violation}")?;
                (1..).zip(trace).try_for_each(|(number, step)| write!(out, "\n    {number:2}. {step}"))
            }
        }
    }
}
