//! The one form in which single-key operations pass through the cache: the operations, their options, and a selection.

use bytes::Bytes;
use ringhold_model::wire::{Action, PointOptions};

use super::{
    commit_age::CommitAge,
    operations::{Operations, Subject},
    other_backends::OtherBackends,
};

/// The operations of one request, with everything that applies to all of them.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    ops: &'a dyn Operations,
    selection: Option<Selection<'a>>,
    /// The flags that let the nodes skip work.
    pub(super) options: PointOptions,
    pub(super) when_held: WhenHeld,
    /// Whether the namespace's quota has been charged already.
    pub(super) is_paid: bool,
    /// Whether the reads have been counted as accesses already.
    is_counted: bool,
    /// The place for the other backends that may hold the keys. A request that has one reaches only its own backend, and
    /// leaves the others to its owner.
    pub(super) other_backends: Option<&'a OtherBackends>,
    /// The place for the time since a transaction last wrote one of the keys.
    pub(super) commit_age: Option<&'a CommitAge>,
}

/// Decides by its index and key whether an operation is selected.
type IsSelected<'a> = dyn Fn(usize, &str) -> bool + Sync + 'a;

/// Some operations of another request.
#[derive(Clone, Copy)]
struct Selection<'a> {
    within: &'a Request<'a>,
    has: &'a IsSelected<'a>,
}

/// The reaction of an operation when a transaction holds its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WhenHeld {
    /// The operation is retried at the primary, where it waits for the hold to end.
    Wait,
    /// The operation waits at the primary from its first attempt, because the key is known to be held.
    WaitAtOnce,
    /// The operation fails with [`Fault::Held`](ringhold_model::wire::Fault::Held).
    Fail,
}

impl<'a> Request<'a> {
    /// Creates a request with the default options.
    #[inline]
    pub fn new(ops: &'a dyn Operations) -> Self {
        Self::with_options(ops, PointOptions::default())
    }

    /// Creates a request that lets the nodes skip the work that `options` names.
    #[inline]
    pub const fn with_options(ops: &'a dyn Operations, options: PointOptions) -> Self {
        let when_held = WhenHeld::Wait;
        Self {
            ops,
            selection: None,
            options,
            when_held,
            is_paid: false,
            is_counted: false,
            other_backends: None,
            commit_age: None,
        }
    }

    /// Creates the request of a Redis pipeline. Each operation is a command of its own, so a quota may admit some and reject
    /// the rest.
    #[inline]
    pub fn pipeline(ops: &'a dyn Operations) -> Self {
        Self::with_options(ops, PointOptions { is_pipeline: true, omits_members: true, ..PointOptions::default() })
    }

    /// Creates a request whose reads want only strings, so that a structure is returned without its members.
    pub fn string_reads(ops: &'a dyn Operations) -> Self {
        Self::with_options(ops, PointOptions { omits_members: true, ..PointOptions::default() })
    }

    /// Creates the request of a warm-up; see [`PointOptions::is_warm_up`].
    pub fn warm_up(ops: &'a dyn Operations) -> Self {
        Self::with_options(ops, PointOptions { is_warm_up: true, ..PointOptions::default() })
    }

    /// Exempts the request from the namespace's quota if an earlier one has paid for it.
    #[must_use]
    pub const fn paid_if(self, is_paid: bool) -> Self {
        Self { is_paid, ..self }
    }

    /// Has the responses say when transactions last wrote the keys, if there is a place for that.
    #[must_use]
    pub const fn noting_age(self, commit_age: Option<&'a CommitAge>) -> Self {
        Self { commit_age, ..self }
    }

    /// Keeps the reads from counting as accesses if an earlier request has counted them.
    pub(super) const fn counted_if(self, is_counted: bool) -> Self {
        Self { is_counted, ..self }
    }

    /// Lets the nodes return the size of a large value instead of the value.
    pub(super) const fn without_large_values(mut self) -> Self {
        self.options.omits_large_values = true;
        self
    }

    pub(super) const fn when_held(self, when_held: WhenHeld) -> Self {
        Self { when_held, ..self }
    }

    /// Has the responses name the other backends of the keys, if there is a place for them.
    pub(super) const fn noting(self, other_backends: Option<&'a OtherBackends>) -> Self {
        Self { other_backends, ..self }
    }

    /// Skips the operations for which `has` returns false. The others keep their indexes.
    pub(super) const fn only(&'a self, has: &'a IsSelected<'a>) -> Self {
        Self { selection: Some(Selection { within: self, has }), ..*self }
    }

    /// See [`Operations::places`].
    #[inline]
    pub(super) fn places(&self) -> usize {
        self.ops.places()
    }

    /// See [`Operations::subject`].
    #[inline]
    pub(super) fn subject(&self, at: usize) -> Option<Subject<'a>> {
        match &self.selection {
            None => self.ops.subject(at),
            Some(selection) => selection.subject(at),
        }
    }

    /// See [`Operations::action`].
    #[inline]
    pub(super) fn action(&self, at: usize) -> Option<Action<'a>> {
        let mut action = self.ops.action(at);
        if self.is_counted {
            action.iter_mut().for_each(Action::omit_access);
        }
        action
    }

    /// See [`Operations::command`].
    pub(super) fn command(&self, at: usize) -> Option<&'static str> {
        self.ops.command(at)
    }

    /// See [`Operations::shared_value`].
    pub(super) fn shared_value(&self, at: usize) -> Option<Bytes> {
        self.ops.shared_value(at)
    }

    /// See [`Operations::share_response`].
    pub(super) fn share_response(&self, response: &Bytes) {
        self.ops.share_response(response);
    }
}

impl<'a> Selection<'a> {
    #[inline(never)]
    fn subject(&self, at: usize) -> Option<Subject<'a>> {
        self.within.subject(at).filter(|subject| (self.has)(at, subject.key))
    }
}
