//! Keys that a client watches: EXEC does nothing if one of them has changed since.
//!
//! The last look and the write are one step at the key's owner: the first write to a watched key is done under the version that it had.

use parking_lot::Mutex;
use ringhold_model::{
    Version,
    wire::{Action, Condition, Conflict, Fault},
};

use crate::cache::{Access, Applied, Cache, Call, Failure, One, Operations, Outcome, Reads, Reason, Sink, Subject};

/// A key as it was when it was looked at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Watched {
    pub(super) namespace: String,
    pub(super) key: String,
    /// `None`: there was nothing.
    pub(super) version: Option<Version>,
}

/// Looks at keys of one namespace. The first failure is told.
pub(super) async fn look(cache: &Cache, call: Call<'_>, keys: &[&str]) -> Result<Vec<Watched>, Failure> {
    let ops: Vec<One<'_>> = keys.iter().map(|key| One { key, backend: None, action: Action::Peek }).collect();
    let (mut found, mut failure) = (Vec::with_capacity(keys.len()), None);
    let mut tell = |at: usize, outcome: Outcome<'_>| {
        let version = match outcome {
            Outcome::Hit(item) => Some(item.version),
            Outcome::Failed(cause) => {
                failure.get_or_insert(cause);
                None
            }
            _ => None,
        };
        found.push(Watched { namespace: call.namespace.to_owned(), key: keys[at].to_owned(), version });
    };
    cache.run(Call { reads: Reads::Strict, ..call }, &&ops[..], &mut tell).await?;
    failure.map_or(Ok(found), Err)
}

/// What a transaction has to keep to, and what became of it.
#[derive(Debug, Default)]
pub(super) struct Guards(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Not written yet.
    keys: Vec<Watched>,
    /// A write was done, or may have been.
    has_written: bool,
    /// A watched key had changed.
    is_broken: bool,
}

impl Guards {
    pub(super) fn new(keys: Vec<Watched>) -> Self {
        Self(Mutex::new(State { keys, ..State::default() }))
    }

    /// Whether a watched key had changed, and whether something else was written all the same.
    pub(super) fn end(&self) -> (bool, bool) {
        let state = self.0.lock();
        (state.is_broken, state.has_written)
    }

    /// Does operations, the first write to each watched key under its version.
    pub(super) async fn run(
        &self,
        cache: &Cache,
        call: Call<'_>,
        ops: &dyn Operations,
        tell: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let ops = Guarded { ops, conditions: self.conditions(call.namespace, ops) };
        let mut tell = |at: usize, outcome: Outcome<'_>| {
            let is_guarded = ops.condition(at).is_some();
            let outcome = match outcome {
                Outcome::Conflict(Conflict::Unmet { at: 0, .. }) if is_guarded => {
                    self.0.lock().is_broken = true;
                    // Nobody hears of it: the whole transaction is off.
                    Outcome::Failed(Failure::not_applied(Reason::Refused(Fault::Busy)))
                }
                Outcome::Conflict(Conflict::Unmet { at, version }) if is_guarded => {
                    Outcome::Conflict(Conflict::Unmet { at: at - 1, version })
                }
                other => other,
            };
            let is_write = ops.subject(at).is_some_and(|subject| subject.access != Access::Read);
            let is_done = match &outcome {
                Outcome::Conflict(_) | Outcome::Miss | Outcome::Deleted { found: false } => false,
                Outcome::Failed(failure) => failure.applied == Applied::Unknown,
                _ => true,
            };
            if is_write && is_done {
                self.0.lock().has_written = true;
            }
            tell(at, outcome);
        };
        cache.run(call, &ops, &mut tell).await.map(drop)
    }

    /// Takes the watched keys that are written here.
    fn conditions(&self, namespace: &str, ops: &dyn Operations) -> Vec<(usize, Condition)> {
        let mut state = self.0.lock();
        let mut conditions = Vec::new();
        state.keys.retain(|watched| {
            let is_written = |at: &usize| {
                ops.subject(*at).is_some_and(|subject| subject.key == watched.key && subject.access != Access::Read)
            };
            let first = (0..ops.places()).find(is_written).filter(|_| watched.namespace == namespace);
            let condition = watched.version.map_or(Condition::Absent, |version| Condition::OneOf(vec![version]));
            conditions.extend(first.map(|at| (at, condition)));
            first.is_none()
        });
        conditions
    }
}

struct Guarded<'o> {
    ops: &'o dyn Operations,
    conditions: Vec<(usize, Condition)>,
}

impl Guarded<'_> {
    fn condition(&self, at: usize) -> Option<&Condition> {
        self.conditions.iter().find(|(place, _)| *place == at).map(|(_, condition)| condition)
    }
}

impl Operations for Guarded<'_> {
    fn places(&self) -> usize {
        self.ops.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.ops.subject(at)
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        let mut action = self.ops.action(at)?;
        if let (Some(condition), Some(when)) = (self.condition(at), action.when_mut()) {
            when.insert(0, condition.clone());
        }
        Some(action)
    }

    fn are_independent(&self) -> bool {
        self.ops.are_independent()
    }
}
