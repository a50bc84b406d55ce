//! The types in which a front end passes operations to the cache and receives their outcomes.
//!
//! Neither is copied. An operation is read from the front end's request each time that it is sent, and an outcome
//! borrows from the node's response.

use bytes::Bytes;
use ringhold_model::{
    config::Backend,
    wire::{self, Action, ItemRef},
};

use crate::cache::Failure;

/// The outcome of an operation. Its item borrows from the node's response.
pub type Outcome<'a> = wire::Outcome<ItemRef<'a>, Failure>;

/// An item that owns its bytes.
pub type Item = wire::Item<Bytes>;

/// An outcome that owns its data.
pub type OwnedOutcome = wire::Outcome<Item, Failure>;

/// A callback that receives each operation's index and outcome exactly once, in ascending order of index.
pub type Sink<'s> = dyn FnMut(usize, Outcome<'_>) + Send + 's;

/// The kind of access that an operation needs to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads the item.
    Read,
    /// Changes or deletes an existing item.
    Change,
    /// Deletes an item unconditionally. If the operation names no backend, the key is deleted from all of them.
    Remove,
    /// May create an item, and therefore creates the namespace if it does not exist.
    Store,
}

impl Access {
    /// Returns the kind of access that an action needs.
    pub const fn of(action: &Action<'_>) -> Self {
        match action {
            Action::Get | Action::Peek | Action::Pick(_) | Action::Latest | Action::PeekLatest | Action::Query(_) => {
                Self::Read
            }
            // A program or transaction step may not store anything, so it does not create the namespace. If the
            // namespace does not exist, the router runs the program itself and creates the namespace only if needed.
            Action::Run { .. } | Action::Transact { .. } => Self::Change,
            Action::Delete { when, .. } if when.is_empty() => Self::Remove,
            Action::Delete { .. } | Action::Touch { .. } => Self::Change,
            Action::Edit { edit, .. } if edit.put.is_empty() => Self::Change,
            // A claim counts as a store, because its owner is about to store the item.
            Action::Set { .. }
            | Action::Swap { .. }
            | Action::Increment { .. }
            | Action::Edit { .. }
            | Action::Claim { .. } => Self::Store,
        }
    }
}

/// The key that an operation addresses, and the properties that are needed to route it.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The key of the item.
    pub key: &'a str,
    /// The item's backend, or `None` for the cluster's default backend.
    pub backend: Option<Backend>,
    /// The kind of access.
    pub access: Access,
    /// Whether only the primary may serve this read, even if replicas may serve the request's other reads.
    pub needs_primary: bool,
}

impl<'a> Subject<'a> {
    /// Creates a subject that is not restricted to the primary, so the request's [`Reads`](crate::cache::Reads) setting
    /// decides where it is read.
    pub const fn new(key: &'a str, backend: Option<Backend>, access: Access) -> Self {
        Self { key, backend, access, needs_primary: false }
    }

    /// Returns whether the operation deletes its key from all backends.
    pub(super) fn removes_everywhere(&self) -> bool {
        self.access == Access::Remove && self.backend.is_none()
    }
}

/// The operations of one request, addressed by index. Operations on the same key are executed in order.
pub trait Operations: Sync {
    /// Returns the number of operations, including skipped ones.
    fn places(&self) -> usize;

    /// Returns the subject of the operation at index `at`, or `None` if the operation is skipped.
    fn subject(&self, at: usize) -> Option<Subject<'_>>;

    /// Returns the action at index `at`, without an operation id. Called each time that the operation is sent.
    fn action(&self, at: usize) -> Option<Action<'_>>;

    /// Returns the name of the command at a place, if the operations belong to different commands.
    fn command(&self, _at: usize) -> Option<&'static str> {
        None
    }

    /// Returns the value that the action at index `at` stores, if it can be shared. A large value is then not copied.
    fn shared_value(&self, _at: usize) -> Option<Bytes> {
        None
    }

    /// Receives a large response to a single operation, before the outcome that borrows from it. A front end can then send
    /// the value without copying it. It must not keep the response for long, because that is a part of a connection's buffer.
    fn share_response(&self, _response: &Bytes) {}
}

/// A single operation. A slice of these implements [`Operations`].
pub trait Operation: Sync {
    /// Returns the operation's subject, or `None` if the operation is skipped.
    fn subject(&self) -> Option<Subject<'_>>;

    /// Returns the operation's action, without an operation id.
    fn action(&self) -> Option<Action<'_>>;

    /// See [`Operations::command`].
    fn command(&self) -> Option<&'static str> {
        None
    }

    /// See [`Operations::shared_value`].
    fn shared_value(&self) -> Option<Bytes> {
        None
    }

    /// See [`Operations::share_response`].
    fn share_response(&self, _response: &Bytes) {}
}

/// A batch entry that could not be parsed keeps its index and is skipped.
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

    fn command(&self, at: usize) -> Option<&'static str> {
        self[at].command()
    }

    fn shared_value(&self, at: usize) -> Option<Bytes> {
        self[at].shared_value()
    }

    fn share_response(&self, response: &Bytes) {
        self.iter().for_each(|op| op.share_response(response));
    }
}

/// A single operation, given by its key and action.
#[derive(Clone, Debug)]
pub struct One<'a> {
    /// The key of the item.
    pub key: &'a str,
    /// The item's backend, or `None` for the cluster's default backend.
    pub backend: Option<Backend>,
    /// The action to perform.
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

/// Copies an outcome, so that it no longer borrows from the node's response.
#[inline]
pub fn copy_outcome(outcome: &Outcome<'_>) -> OwnedOutcome {
    outcome.map(|item| item.map(|bytes| Bytes::copy_from_slice(bytes)), Failure::clone)
}
