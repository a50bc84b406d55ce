//! The types in which a front end passes operations to the cache and receives their outcomes.
//!
//! Neither is copied. An operation is read from the front end's request each time that it is sent, and an outcome
//! borrows from the node's response.

use bytes::Bytes;
use ringhold_model::{
    config::Backend,
    wire::{self, Action, ItemRef, PointOptions},
};

use super::other_backends::OtherBackends;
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

    /// Returns whether each operation is a request of its own, as in a pipeline, so that a quota may admit some and
    /// reject the rest.
    fn are_independent(&self) -> bool {
        false
    }

    /// Returns whether the namespace's quota has been charged for these operations already.
    fn are_paid(&self) -> bool {
        false
    }

    /// Returns how the operations react when a transaction holds their key.
    fn when_held(&self) -> WhenHeld {
        WhenHeld::Wait
    }

    /// Returns the flags that let the nodes skip work for these operations.
    fn options(&self) -> PointOptions {
        PointOptions::default()
    }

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

    /// Returns the place for the other backends that may hold the operations' keys. Operations that have one reach only their
    /// own backend, and leave the others to its owner.
    fn other_backends(&self) -> Option<&OtherBackends> {
        None
    }
}

/// The reaction of an operation when a transaction holds its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenHeld {
    /// The operation is retried at the primary, where it waits for the hold to end.
    Wait,
    /// The operation waits at the primary from its first attempt, because the key is known to be held.
    WaitAtOnce,
    /// The operation fails with [`Fault::Held`](wire::Fault::Held).
    Fail,
}

/// Operations with other [options](Operations::options) than the default ones.
pub struct WithOptions<'a>(&'a dyn Operations, PointOptions);

impl<'a> WithOptions<'a> {
    /// Marks operations as the [independent](Operations::are_independent) commands of a Redis pipeline.
    pub fn pipeline(operations: &'a dyn Operations) -> Self {
        Self(operations, PointOptions { is_pipeline: true, omits_members: true, ..PointOptions::default() })
    }

    /// Marks operations whose reads want only strings, so that a structure is returned without its members.
    pub fn string_reads(operations: &'a dyn Operations) -> Self {
        Self(operations, PointOptions { omits_members: true, ..PointOptions::default() })
    }

    /// Marks the operations of a warm-up; see [`PointOptions::is_warm_up`].
    pub fn warm_up(operations: &'a dyn Operations) -> Self {
        Self(operations, PointOptions { is_warm_up: true, ..PointOptions::default() })
    }
}

impl Operations for WithOptions<'_> {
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
        self.1.is_pipeline
    }

    fn options(&self) -> PointOptions {
        self.1
    }

    fn command(&self, at: usize) -> Option<&'static str> {
        self.0.command(at)
    }

    fn shared_value(&self, at: usize) -> Option<Bytes> {
        self.0.shared_value(at)
    }

    fn share_response(&self, response: &Bytes) {
        self.0.share_response(response);
    }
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

/// A subset of a batch that keeps the original indexes. An operation is skipped unless `has` returns `true` for its
/// index and key.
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

    fn are_paid(&self) -> bool {
        self.ops.are_paid()
    }

    fn options(&self) -> PointOptions {
        self.ops.options()
    }

    fn command(&self, at: usize) -> Option<&'static str> {
        self.ops.command(at)
    }

    fn shared_value(&self, at: usize) -> Option<Bytes> {
        self.ops.shared_value(at)
    }

    fn share_response(&self, response: &Bytes) {
        self.ops.share_response(response);
    }

    fn other_backends(&self) -> Option<&OtherBackends> {
        self.ops.other_backends()
    }
}

/// Operations whose responses also name the other backends of their keys.
pub(super) struct WithOthers<'a> {
    pub(super) ops: &'a dyn Operations,
    pub(super) others: &'a OtherBackends,
}

impl Operations for WithOthers<'_> {
    fn places(&self) -> usize {
        self.ops.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.ops.subject(at)
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self.ops.action(at)
    }

    fn when_held(&self) -> WhenHeld {
        self.ops.when_held()
    }

    fn options(&self) -> PointOptions {
        self.ops.options()
    }

    fn command(&self, at: usize) -> Option<&'static str> {
        self.ops.command(at)
    }

    fn shared_value(&self, at: usize) -> Option<Bytes> {
        self.ops.shared_value(at)
    }

    fn other_backends(&self) -> Option<&OtherBackends> {
        Some(self.others)
    }
}

/// Copies an outcome, so that it no longer borrows from the node's response.
#[inline]
pub fn held(outcome: &Outcome<'_>) -> OwnedOutcome {
    outcome.map(|item| item.map(|bytes| Bytes::copy_from_slice(bytes)), Failure::clone)
}
