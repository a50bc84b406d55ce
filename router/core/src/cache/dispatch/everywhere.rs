//! Lets an unconditional delete that names no backend reach all of them.
//!
//! It is sent to the default backend, and the primary's response names the other backends that may hold the key. Only
//! those get a delete of their own, so most deletes take one round trip.

use std::collections::HashMap;

use futures_util::future::BoxFuture;
use ringhold_model::{
    config::Backend,
    wire::{Action, Fault},
};

use super::dispatcher::{Dispatcher, Scope};
use crate::cache::{
    Failure, Reason, Request,
    operations::{Access, Item, Operation, Outcome, OwnedOutcome, Sink, Subject, copy_outcome},
    other_backends::OtherBackends,
};

/// A key that has been deleted from the default backend, and may be left in others.
#[derive(Debug)]
pub(crate) struct Leftover<'a> {
    pub key: &'a str,
    pub backends: Vec<Backend>,
    /// The name of the command that deletes the key, if it differs from the request's.
    pub command: Option<&'static str>,
    /// Whether the key may be deleted from the default backend again, because the request does not write it afterwards.
    pub is_repeatable: bool,
}

/// The delete of a leftover from one backend.
struct Delete<'a> {
    /// The index of the leftover.
    at: usize,
    leftover: &'a Leftover<'a>,
    backend: Option<Backend>,
}

impl Dispatcher {
    /// Like [`Dispatcher::execute`], for operations among which some delete their key from all backends.
    pub(super) fn execute_everywhere<'f, 's: 'f>(
        &'f self,
        scope: Scope,
        request: &'f Request<'f>,
        on_outcome: &'f mut Sink<'s>,
    ) -> BoxFuture<'f, ()> {
        Box::pin(async move {
            let others = OtherBackends::default();
            // The outcomes from the first unfinished delete on, and the position of each leftover among them.
            let (mut later, mut leftovers, mut places) = (Vec::new(), Vec::new(), Vec::new());
            let mut deliver = |at: usize, outcome: Outcome<'_>| {
                let is_done = matches!(outcome, Outcome::Deleted { .. } | Outcome::Ran { .. });
                if let Some(Subject { key, .. }) = request.subject(at).filter(|it| is_done && it.removes_everywhere())
                    && let backends = others.of(key)
                    && !backends.is_empty()
                {
                    let is_repeatable = matches!(outcome, Outcome::Deleted { .. });
                    leftovers.push(Leftover { key, backends, command: request.command(at), is_repeatable });
                    places.push(later.len());
                }
                if leftovers.is_empty() { on_outcome(at, outcome) } else { later.push((at, copy_outcome(&outcome))) }
            };
            self.execute(scope, &request.noting(Some(&others)), &mut deliver).await;
            if leftovers.is_empty() {
                return;
            }
            let last_writes = last_writes(request);
            for (leftover, place) in leftovers.iter_mut().zip(&places) {
                leftover.is_repeatable &= last_writes.get(leftover.key) == Some(&later[*place].0);
            }
            for (result, place) in self.remove_leftovers(scope, &leftovers).await.into_iter().zip(places) {
                match (result, &mut later[place].1) {
                    (Ok(was_elsewhere), OwnedOutcome::Deleted { found }) => *found |= was_elsewhere,
                    (Ok(_), _) => {}
                    (Err(failure), outcome) => *outcome = OwnedOutcome::Failed(failure),
                }
            }
            for (at, outcome) in &later {
                on_outcome(*at, outcome.map(Item::borrow, Failure::clone));
            }
        })
    }

    /// Deletes keys from their other backends, and returns for each whether any of them had it.
    ///
    /// A warm-up may have copied such an item to a backend from which the key was already deleted (rule O4). So a key that
    /// was found is deleted from all backends again, once for each backend at most.
    pub(crate) async fn remove_leftovers(
        &self,
        scope: Scope,
        leftovers: &[Leftover<'_>],
    ) -> Vec<Result<bool, Failure>> {
        let mut results = vec![Ok(false); leftovers.len()];
        let deletes = |at: usize, backends: Vec<Backend>| {
            backends.into_iter().map(move |backend| Delete { at, leftover: &leftovers[at], backend: Some(backend) })
        };
        let mut named: Vec<_> =
            (0..leftovers.len()).flat_map(|at| deletes(at, leftovers[at].backends.clone())).collect();
        for _ in Backend::ALL {
            let found = self.delete(scope, &named, None, &mut results).await;
            let again = found.into_iter().filter(|at| leftovers[*at].is_repeatable && results[*at].is_ok());
            let again: Vec<_> = again.map(|at| Delete { at, leftover: &leftovers[at], backend: None }).collect();
            let others = OtherBackends::default();
            self.delete(scope, &again, Some(&others), &mut results).await;
            named = again.iter().flat_map(|one| deletes(one.at, others.of(one.leftover.key))).collect();
            if named.is_empty() {
                break;
            }
        }
        results
    }

    /// Executes `deletes`, and adds their outcomes to `results`. Returns the leftovers that were found.
    async fn delete(
        &self,
        scope: Scope,
        deletes: &[Delete<'_>],
        others: Option<&OtherBackends>,
        results: &mut [Result<bool, Failure>],
    ) -> Vec<usize> {
        let mut found = Vec::new();
        let mut on_outcome = |place: usize, outcome: Outcome<'_>| {
            let at = deletes[place].at;
            match outcome {
                Outcome::Deleted { found: true } => {
                    found.push(at);
                    results[at].iter_mut().for_each(|was_found| *was_found = true);
                }
                // The delete from the default backend has been applied, whatever this failure says.
                Outcome::Failed(failure) if failure.reason != Reason::Refused(Fault::UnknownNamespace) => {
                    results[at] = Err(Failure::unknown(failure.reason));
                }
                _ => {}
            }
        };
        if !deletes.is_empty() {
            self.execute(scope, &Request::new(&deletes).noting(others), &mut on_outcome).await;
        }
        found.dedup();
        found
    }
}

/// Returns the index of the last write of each key.
fn last_writes<'a>(request: &Request<'a>) -> HashMap<&'a str, usize> {
    let subjects = (0..request.places()).filter_map(|at| Some((request.subject(at)?, at)));
    subjects.filter(|(subject, _)| subject.access != Access::Read).map(|(subject, at)| (subject.key, at)).collect()
}

impl Operation for Delete<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject::new(self.leftover.key, self.backend, Access::Remove))
    }

    fn action(&self) -> Option<Action<'_>> {
        Some(Action::Delete { n: 0, when: Vec::new() })
    }

    fn command(&self) -> Option<&'static str> {
        self.leftover.command
    }
}
