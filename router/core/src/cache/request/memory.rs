//! Counts the values that the nodes return against the router's memory budget. Every single-key operation passes here,
//! so no command has to count them itself.

use ringhold_model::wire::Action;

use crate::{
    cache::operations::{Operations, Outcome},
    failure::{Failure, OutOfMemory, Reason},
    usage,
};

/// A value is held twice: in the node's response, and in the reply that the front end builds from it.
const COPIES: usize = 2;

/// Counts an outcome until its request ends.
///
/// # Errors
/// The budget is short, and the operation gets this failure instead of its outcome.
#[inline]
pub(super) fn hold(ops: &dyn Operations, at: usize, outcome: &Outcome<'_>) -> Result<(), Failure> {
    let bytes = match outcome {
        Outcome::Hit(item) => item.value.len(),
        Outcome::Ran { replies, .. } => replies.len(),
        Outcome::Swapped { previous: Some(item), .. } => item.value.len(),
        _ => return Ok(()),
    };
    usage::hold(COPIES * bytes).or_else(|error| refused(ops, at, outcome, (COPIES * bytes, error)))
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
