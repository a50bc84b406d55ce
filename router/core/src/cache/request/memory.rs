//! Counts the values that the nodes return against the router's memory budget. Every single-key operation passes here,
//! so no command has to count them itself.

use ringhold_model::{
    FeatureLevel,
    wire::{Action, PointOptions, SHARED_BYTES_MIN},
};

use crate::{
    cache::operations::{Operations, Outcome, Subject},
    failure::{Failure, OutOfMemory, Reason},
    usage::{self, VALUE_COPIES},
};

/// Counts an outcome until its request ends. `held` bytes have been reserved for it already.
///
/// # Errors
/// The budget is short, and the operation gets this failure instead of its outcome.
#[inline]
pub(super) fn hold(ops: &dyn Operations, at: usize, outcome: &Outcome<'_>, held: usize) -> Result<(), Failure> {
    let bytes = match outcome {
        Outcome::Hit(item) => item.value.len(),
        Outcome::Ran { replies, .. } => replies.len(),
        Outcome::Swapped { previous: Some(item), .. } => item.value.len(),
        _ => return Ok(()),
    };
    let more = (VALUE_COPIES * bytes).saturating_sub(held);
    usage::hold(more).or_else(|error| refused(ops, at, outcome, (more, error)))
}

/// Returns the memory that a large hit lacks, if it is the only operation of its request. It can then be dropped, and
/// [fetched again](FetchedAgain) when there is room.
#[inline]
pub(super) fn lacking(ops: &dyn Operations, outcome: &Outcome<'_>) -> Option<usize> {
    let Outcome::Hit(item) = outcome else { return None };
    let bytes = VALUE_COPIES * item.value.len();
    let is_plain_read =
        || matches!(ops.action(0), Some(Action::Get | Action::Peek | Action::Latest | Action::PeekLatest));
    (item.value.len() >= SHARED_BYTES_MIN && ops.places() == 1 && !usage::has_room(bytes) && is_plain_read())
        .then_some(bytes)
}

/// A read that has been counted as an access already.
pub(super) struct FetchedAgain<'a> {
    pub(super) read: &'a dyn Operations,
    pub(super) level: FeatureLevel,
}

impl Operations for FetchedAgain<'_> {
    fn places(&self) -> usize {
        self.read.places()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.read.subject(at)
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        let mut action = self.read.action(at)?;
        action.omit_access(self.level);
        Some(action)
    }

    fn options(&self) -> PointOptions {
        self.read.options()
    }
}

#[cold]
fn refused(
    ops: &dyn Operations,
    at: usize,
    outcome: &Outcome<'_>,
    (bytes, error): (usize, OutOfMemory),
) -> Result<(), Failure> {
    match (ops.action(at), outcome) {
        // The transaction must learn that it holds the key. It checks the budget itself before it goes on.
        (Some(Action::Transact { .. }), _) => {
            usage::hold_anyway(bytes);
            Ok(())
        }
        (_, Outcome::Hit(_) | Outcome::Ran { has_written: false, .. }) => Err(error.into()),
        _ => usage::hold_applied(bytes).map_err(|error| Failure::unknown(Reason::ReplyDropped(error))),
    }
}

/// Returns whether these are steps of a transaction on keys that it already holds. Others may be waiting for those keys.
pub(super) fn continues_holds(ops: &dyn Operations) -> bool {
    (0..ops.places()).any(|at| matches!(ops.action(at), Some(Action::Transact { acquires: false, .. })))
}
