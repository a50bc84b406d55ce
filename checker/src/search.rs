//! Breadth-first search over the states of any model, so the first violation found has a shortest path.

use std::{collections::HashMap, hash::Hash, mem};

use crate::fingerprint::{BuildPlain, Fingerprint};

/// A model that can be searched.
pub(crate) trait System {
    type State: Clone + Hash;
    type Step: Copy;
    type Violation;

    /// Appends every step that is possible in `state`, each with the next state or the violation that it causes.
    fn successors(&self, state: &Self::State, found: &mut Vec<Successor<Self>>);
}

/// A step and its result.
pub(crate) type Successor<S> = (<S as System>::Step, Result<<S as System>::State, <S as System>::Violation>);

/// The result of a search.
pub(crate) struct Searched<S: System> {
    /// The number of distinct states seen.
    pub(crate) states: usize,
    /// The greatest distance of a state from the start; after a violation, the length of its path.
    pub(crate) depth: usize,
    pub(crate) end: End<S>,
}

/// The reason why a search ended.
pub(crate) enum End<S: System> {
    /// Every state was visited.
    Exhausted,
    /// The limit of states was reached.
    Unfinished,
    /// A guarantee was violated. `path` lists the steps from the start, each with the state that it led to, and `last`
    /// is the step that caused the violation.
    Violated { violation: S::Violation, path: Vec<(S::Step, S::State)>, last: S::Step },
}

/// Maps each state to the one that it was first reached from, and the initial state to itself.
type Parents = HashMap<Fingerprint, Fingerprint, BuildPlain>;

/// Visits the states that are reachable from `initial` until one step causes a violation or `states_max` is passed. `taken` is called with
/// every step.
pub(crate) fn search<S: System>(
    system: &S,
    initial: &S::State,
    states_max: usize,
    mut taken: impl FnMut(S::Step),
) -> Searched<S> {
    let start = Fingerprint::of(initial);
    let mut parents = Parents::from_iter([(start, start)]);
    let mut level = vec![(start, initial.clone())];
    let mut found = Vec::new();
    let mut depth = 0;
    while !level.is_empty() {
        for (from, state) in mem::take(&mut level) {
            system.successors(&state, &mut found);
            for (step, outcome) in found.drain(..) {
                taken(step);
                match outcome {
                    Ok(next) => {
                        let fingerprint = Fingerprint::of(&next);
                        parents.entry(fingerprint).or_insert_with(|| {
                            level.push((fingerprint, next));
                            from
                        });
                    }
                    Err(violation) => {
                        let end = End::Violated { violation, path: path(system, initial, &parents, from), last: step };
                        return Searched { states: parents.len(), depth: depth + 1, end };
                    }
                }
            }
            if parents.len() > states_max {
                return Searched { states: parents.len(), depth, end: End::Unfinished };
            }
        }
        depth += usize::from(!level.is_empty());
    }
    Searched { states: parents.len(), depth, end: End::Exhausted }
}

/// Reconstructs the path to the state `last`. Only each state's parent is stored, so this follows the parents back to
/// the start and then replays the model to find the steps.
fn path<S: System>(system: &S, initial: &S::State, parents: &Parents, last: Fingerprint) -> Vec<(S::Step, S::State)> {
    let mut fingerprints = Vec::new();
    let mut at = last;
    while parents[&at] != at {
        fingerprints.push(at);
        at = parents[&at];
    }
    let mut path: Vec<(S::Step, S::State)> = Vec::new();
    for wanted in fingerprints.into_iter().rev() {
        let mut found = Vec::new();
        system.successors(path.last().map_or(initial, |(_, state)| state), &mut found);
        let taken = found.into_iter().find_map(|(step, outcome)| match outcome {
            Ok(next) if Fingerprint::of(&next) == wanted => Some((step, next)),
            _ => None,
        });
        path.push(taken.expect("the state was reached from the one before it"));
    }
    path
}
