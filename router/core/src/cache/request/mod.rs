//! The path of a request with single-key operations, and the types that front ends pass in and get back.
//!
//! Reading order: `operations` (the input and output) → `service` (the `Cache` and how it runs a request) → `claims`
//! (stampede protection).

mod claims;
mod memory;
mod operations;
mod other_backends;
mod service;

pub use claims::Loading;
pub(super) use operations::Selected;
pub use operations::{
    Access, Independent, Item, One, Operation, Operations, Outcome, OwnedOutcome, Sink, StringReads, Subject, WhenHeld,
    held,
};
pub use other_backends::OtherBackends;
pub use service::{Cache, Call};
