//! The error replies that the front end produces itself.

use ringhold_commands::Error;
use ringhold_model::wire::Conflict;
use ringhold_router_core::cache::Outcome;
pub(super) use ringhold_router_core::cache::{NO_AUTH, REPLY_TOO_LARGE};

pub(super) const WRONG_PASS: Error = Error::of("WRONGPASS invalid username-password pair or user is disabled.");
pub(super) const NO_CLUSTER: Error = Error::of("ERR This instance has cluster support disabled");

/// Converts a failure, a conflict or any other unexpected outcome into an error reply.
pub(super) fn unexpected(outcome: &Outcome<'_>) -> Error {
    match outcome {
        Outcome::Failed(failure) => failure.into(),
        Outcome::Conflict(Conflict::NotInteger { .. }) => Error::NOT_INTEGER,
        Outcome::Conflict(Conflict::OtherKind { .. }) => Error::WRONG_TYPE,
        Outcome::Conflict(Conflict::Overflow { .. }) => Error::OVERFLOW,
        _ => Error::new("a node has sent a response that does not match the request"),
    }
}
