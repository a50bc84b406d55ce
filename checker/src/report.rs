//! Runs many explorations in parallel, and formats their results as tables.

use std::{fmt::Write as _, sync::Mutex, thread};

use crate::{
    explore::{Exploration, Verdict, explore},
    model::{Scenario, Search},
    mutation::Mutation,
};

/// One exploration to run.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    /// The scenario to explore.
    pub scenario: &'static Scenario,
    /// The mutation to apply, if any.
    pub broken: Option<Mutation>,
    /// Whether equivalent states are merged.
    pub search: Search,
}

impl Job {
    /// Returns the job that runs a mutation in the scenario that exposes it.
    pub fn breaking(mutation: Mutation) -> Self {
        Self { scenario: mutation.scenario(), broken: Some(mutation), search: Search::Reduced }
    }

    /// Returns the job that runs the correct protocol in a scenario.
    pub fn of(scenario: &'static Scenario) -> Self {
        Self { scenario, broken: None, search: Search::Reduced }
    }

    /// Returns this job without state-space reduction.
    pub fn plain(self) -> Self {
        Self { search: Search::Plain, ..self }
    }

    /// Runs the exploration.
    pub fn explore(self, states_max: usize) -> Exploration {
        explore(self.scenario, self.broken, self.search, states_max)
    }

    /// Returns whether the result is as expected. A harmful mutation must cause a violation, and any other job must
    /// visit all states without one.
    pub fn is_satisfied_by(self, exploration: &Exploration) -> bool {
        let must_break = self.broken.is_some_and(|mutation| !mutation.is_harmless());
        if must_break { exploration.is_violated() } else { exploration.holds() }
    }

    /// Formats the job and its result as one table row.
    pub fn row(self, exploration: &Exploration) -> String {
        let Exploration { states, depth, took, verdict, .. } = exploration;
        let verdict = match verdict {
            Verdict::Holds => "holds".to_owned(),
            Verdict::Unfinished => "NOT FINISHED".to_owned(),
            Verdict::Violated { violation, .. } => violation.to_string(),
        };
        let surprise = if self.is_satisfied_by(exploration) { "" } else { "  <- NOT AS EXPECTED" };
        let broken = self.broken.map_or("-".to_owned(), |mutation| format!("{} {mutation:?}", mutation.rule()));
        let (scenario, seconds) = (self.scenario.name, took.as_secs_f64());
        format!("{broken:36} {scenario:32} {states:>9} {depth:>5} {seconds:>8.2}  {verdict}{surprise}")
    }
}

/// Returns the header for a table of [`Job::row`]s.
pub fn head() -> String {
    let (broken, scenario, states, depth, seconds) = ("rule and mutation", "scenario", "states", "depth", "seconds");
    format!("{broken:36} {scenario:32} {states:>9} {depth:>5} {seconds:>8}  verdict")
}

/// Runs the jobs on `threads` threads, starting them in order, and calls `done` as each one finishes.
pub fn run(
    jobs: &[Job],
    threads: usize,
    states_max: usize,
    done: impl Fn(Job, &Exploration) + Sync,
) -> Vec<(Job, Exploration)> {
    let next = Mutex::new(jobs.iter());
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let Some(job) = next.lock().expect("no worker panics with the lock").next() else { break };
                    let exploration = job.explore(states_max);
                    done(*job, &exploration);
                    results.lock().expect("no worker panics with the lock").push((*job, exploration));
                }
            });
        }
    });
    results.into_inner().expect("no worker panicked")
}

/// Formats the table in `checker/README.md`: each mutation with its rule, its violation and the length of its
/// counterexample.
pub fn markdown(results: &[(Job, Exploration)]) -> String {
    let mut table = String::from(
        "| rule | mutation | done wrong | scenario | depth | what goes wrong |\n|---|---|---|---|--:|---|\n",
    );
    for mutation in Mutation::CAUGHT {
        let found = results.iter().find(|(job, _)| job.broken == Some(*mutation));
        let Some((_, Exploration { depth, verdict: Verdict::Violated { violation, .. }, .. })) = found else {
            continue;
        };
        let (rule, wrong, scenario) = (mutation.rule(), mutation.wrong(), mutation.scenario().name);
        let kind = violation.kind();
        writeln!(table, "| {rule} | `{mutation:?}` | {wrong} | {scenario} | {depth} | {kind} |")
            .expect("strings take all");
    }
    table
}
