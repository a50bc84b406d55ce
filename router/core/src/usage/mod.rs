//! Charges the time and the memory that clients really use, for both front ends. Decision 25 gives the reasons.
//!
//! ```text
//! connection task ─▶ Meter ── time of each poll ──▶ the namespace's share of the worker (`ringhold_rpc::fair`)
//!                      └───── Reservation ────────▶ Account (namespace, caller) ─▶ the router's budget
//! ```
//!
//! Every connection runs under a meter, which is found through a thread-local variable. So whatever a command does is
//! charged without the command's help, and so are the values that it receives from the nodes. A command needs a
//! [`Reservation`] only for what it builds itself or keeps beyond its reply.
//!
//! Code that runs without a meter, such as the router's own background work, is not limited.
//!
//! Reading order: `accounts` → `budget` → `reservation` → `meter` → `turns` → `metrics`.

mod accounts;
mod budget;
mod meter;
mod metrics;
mod reservation;
#[cfg(test)]
mod tests;
mod turns;

pub use accounts::{Usage, Used};
pub use budget::OutOfMemory;
pub use meter::{Scope, assign, end_request, hold, hold_anyway, inherit, scope};
pub(crate) use meter::{hold_applied, may_shed};
pub use reservation::Reservation;
pub(crate) use turns::begin_round_trip;
pub use turns::{admit, off_worker, pause, turn};
