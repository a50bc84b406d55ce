//! What a front gives and takes. Operations are read where they lie in its request, as often as they are sent; their outcomes are told
//! where they lie in the nodes' answers.

use bytes::Bytes;
use ringhold_model::{
    config::Backend,
    wire::{self, Action, ItemRef},
};

use super::Failure;

/// What became of an operation; the record borrows from a node's answer.
pub(crate) type Outcome<'a> = wire::Outcome<ItemRef<'a>, Failure>;

/// A record that keeps the bytes it is in.
pub(crate) type Item = wire::Item<Bytes>;

/// An outcome that borrows nothing.
pub(crate) type Held = wire::Outcome<Item, Failure>;

/// Is told the outcome of the operation at a place: once for each, in ascending order.
pub(crate) type Sink<'s> = dyn FnMut(usize, Outcome<'_>) + Send + 's;

/// What an operation does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Looks.
    Read,
    /// Changes what is there.
    Change,
    /// Stores, so that it makes the namespace where that is not there.
    Store,
}

impl Access {
    /// What an action does.
    pub(crate) const fn of(action: &Action<'_>) -> Self {
        match action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest => Self::Read,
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
pub(crate) struct Subject<'a> {
    /// The key.
    pub(crate) key: &'a str,
    /// Where the item is; `None`: where the cluster has items by default.
    pub(crate) backend: Option<Backend>,
    /// What is done to it.
    pub(crate) access: Access,
}

/// The operations of one request. Those on one key are done in their order.
pub(crate) trait Operations: Sync {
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
}

/// Marks operations as [independent](Operations::are_independent).
pub(crate) struct Independent<'a>(pub(crate) &'a dyn Operations);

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
pub(crate) trait Operation: Sync {
    /// See [`Operations::subject`].
    fn subject(&self) -> Option<Subject<'_>>;

    /// See [`Operations::action`].
    fn action(&self) -> Option<Action<'_>>;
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
pub(crate) struct One<'a> {
    /// The key.
    pub(crate) key: &'a str,
    /// Where the item is; `None`: where the cluster has items by default.
    pub(crate) backend: Option<Backend>,
    /// What to do.
    pub(crate) action: Action<'a>,
}

impl Operation for One<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject { key: self.key, backend: self.backend, access: Access::of(&self.action) })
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
pub(crate) fn held(outcome: &Outcome<'_>) -> Held {
    outcome.map(|item| item.map(|bytes| Bytes::copy_from_slice(bytes)), Failure::clone)
}
