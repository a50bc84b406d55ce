//! What a front gives and takes. Operations are read where they lie in its request, as often as they are sent; their outcomes are told
//! where they lie in the nodes' answers.

use bytes::Bytes;
use ringhold_model::{
    config::Backend,
    wire::{self, Action, ItemRef},
};

use super::Failure;

/// What became of an operation; the record borrows from a node's answer.
pub type Outcome<'a> = wire::Outcome<ItemRef<'a>, Failure>;

/// A record that keeps the bytes it is in.
pub type Item = wire::Item<Bytes>;

/// An outcome that borrows nothing.
pub type OwnedOutcome = wire::Outcome<Item, Failure>;

/// Is told the outcome of the operation at a place: once for each, in ascending order.
pub type Sink<'s> = dyn FnMut(usize, Outcome<'_>) + Send + 's;

/// What an operation does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Looks.
    Read,
    /// Changes what is there.
    Change,
    /// Stores, so that it makes the namespace where that is not there.
    Store,
}

impl Access {
    /// What an action does.
    pub const fn of(action: &Action<'_>) -> Self {
        match action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::Query(_) => Self::Read,
            // A program for a namespace that does not exist is run by the router, which finds out whether it stores anything.
            Action::Run { .. } | Action::Transact { .. } => Self::Change,
            Action::Delete { .. } | Action::Touch { .. } => Self::Change,
            Action::Edit { edit, .. } if edit.put.is_empty() => Self::Change,
            // Whoever claims a key is about to store something.
            Action::Set { .. }
            | Action::Swap { .. }
            | Action::Increment { .. }
            | Action::Edit { .. }
            | Action::Claim { .. } => Self::Store,
        }
    }
}

/// What an operation is about.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The key.
    pub key: &'a str,
    /// Where the item is; `None`: where the cluster has items by default.
    pub backend: Option<Backend>,
    /// What is done to it.
    pub access: Access,
    /// Whether only the primary may answer, even if replicas may answer the other reads of the request.
    pub needs_primary: bool,
}

impl<'a> Subject<'a> {
    /// An operation that follows the request's choice of who may answer reads.
    pub const fn new(key: &'a str, backend: Option<Backend>, access: Access) -> Self {
        Self { key, backend, access, needs_primary: false }
    }
}

/// The operations of one request. Those on one key are done in their order.
pub trait Operations: Sync {
    /// How many places there are.
    fn places(&self) -> usize;

    /// What the operation at a place is about; `None`: there is nothing to do.
    fn subject(&self, at: usize) -> Option<Subject<'_>>;

    /// What is to be done there, without an operation id. Asked for whenever it is sent.
    fn action(&self, at: usize) -> Option<Action<'_>>;

    /// Whether each operation is a request of its own, as in a pipeline, so that a quota may let some through and refuse the rest.
    fn are_independent(&self) -> bool {
        false
    }

    /// How an operation reacts to a transaction that holds its key.
    fn when_held(&self) -> WhenHeld {
        WhenHeld::Wait
    }
}

/// How an operation reacts to a transaction that holds its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenHeld {
    /// It is sent to the primary again, where it waits for its turn.
    Wait,
    /// It waits at the primary from the start, because its key is known to be held.
    WaitAtOnce,
    /// It fails with [`Fault::Held`](wire::Fault::Held).
    Fail,
}

/// Marks operations as [independent](Operations::are_independent).
pub struct Independent<'a>(pub &'a dyn Operations);

impl Operations for Independent<'_> {
    fn places(&self) -> usize {
        self.0.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.0.subject(at)
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self.0.action(at)
    }

    fn are_independent(&self) -> bool {
        true
    }
}

/// One place of a list.
pub trait Operation: Sync {
    /// See [`Operations::subject`].
    fn subject(&self) -> Option<Subject<'_>>;

    /// See [`Operations::action`].
    fn action(&self) -> Option<Action<'_>>;
}

/// An item of a batch that could not be parsed keeps its place and does nothing.
impl<O: Operation, E: Sync> Operation for Result<O, E> {
    fn subject(&self) -> Option<Subject<'_>> {
        self.as_ref().ok()?.subject()
    }

    fn action(&self) -> Option<Action<'_>> {
        self.as_ref().ok()?.action()
    }
}

impl<O: Operation> Operations for &[O] {
    fn places(&self) -> usize {
        self.len()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self[at].subject()
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self[at].action()
    }
}

/// An operation by itself.
#[derive(Clone, Debug)]
pub struct One<'a> {
    /// The key.
    pub key: &'a str,
    /// Where the item is; `None`: where the cluster has items by default.
    pub backend: Option<Backend>,
    /// What to do.
    pub action: Action<'a>,
}

impl Operation for One<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject::new(self.key, self.backend, Access::of(&self.action)))
    }

    fn action(&self) -> Option<Action<'_>> {
        Some(self.action.clone())
    }
}

/// Some of the operations, at their places: `has` is asked with place and key.
pub(super) struct Selected<'a> {
    pub(super) ops: &'a dyn Operations,
    pub(super) has: &'a (dyn Fn(usize, &str) -> bool + Sync),
}

impl Operations for Selected<'_> {
    fn places(&self) -> usize {
        self.ops.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.ops.subject(at).filter(|subject| (self.has)(at, subject.key))
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self.ops.action(at)
    }

    fn are_independent(&self) -> bool {
        self.ops.are_independent()
    }
}

/// The outcome with a copy of its record.
#[inline]
pub fn held(outcome: &Outcome<'_>) -> OwnedOutcome {
    outcome.map(|item| item.map(|bytes| Bytes::copy_from_slice(bytes)), Failure::clone)
}
