//! The path of a request with single-key operations, and the types that front ends pass in and get back.
//!
//! Reading order: `operations` (the input and output) → `service` (the `Cache` and how it runs a request) → `claims`
//! (stampede protection) → `failure` → `error_reply` (failures as Redis errors).

mod claims;
mod error_reply;
mod failure;
mod memory;
mod operations;
mod service;

pub use claims::Loading;
pub use error_reply::{NO_AUTH, REPLY_TOO_LARGE};
pub use failure::{Applied, Failure, Reason};
pub(super) use operations::Selected;
pub use operations::{
    Access, Independent, Item, One, Operation, Operations, Outcome, OwnedOutcome, Sink, StringReads, Subject, WhenHeld,
    held,
};
pub use service::{Cache, Call};
