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
//! The meter also records the per-command traffic statistics, the slow log and the list of client connections.
//!
//! Reading order: `accounts` → `budget` → `reservation` → `meter` → `turns` → `patience` → `memory_queue` → `promise` →
//! `arrivals` → `metrics`, and then `traffic` → `tally` → `requests` → `slow_log`, `invalidations`, `clients` → `reports`.

mod accounts;
mod arrivals;
mod budget;
mod clients;
mod invalidations;
mod memory_queue;
mod meter;
mod metrics;
mod patience;
mod promise;
mod reports;
mod requests;
mod reservation;
mod slow_log;
mod tally;
#[cfg(test)]
mod tests;
mod traffic;
mod turns;

pub use accounts::{Usage, Used};
pub(crate) use arrivals::{Arrivals, note_response};
pub use clients::{ClientFilter, ClientProtocol, ClientReport, Clients, Connection, Registration};
pub use invalidations::Invalidation;
pub(crate) use invalidations::keep_recent;
pub(crate) use memory_queue::{are_values_large, has_room};
pub use memory_queue::{hold_ahead, hold_beside, hold_in_turn, release, try_hold};
pub use meter::{Scope, assign, end_request, hold, hold_anyway, inherit, scope};
pub(crate) use meter::{Shedding, count_shed, hold_applied, shedding};
pub(crate) use patience::{Terms, before_response, count_delayed, forbid_shedding, refusable_terms};
pub use promise::{OPERATION_BYTES, PROMISED_KEYS_MAX, Promise, TRANSACTION_KEY_BYTES, transaction_bytes};
pub use reports::{CommandTotals, RateRow};
pub use requests::{
    Finished, Stopwatch, as_command, begin_http_request, begin_request, client_id, count_error, describe_client,
    finish_command, finish_http_request, note_forwarded,
};
pub(crate) use requests::{Origin, count_bytes, note_key, note_selector, note_wait, with_origin, without_wait};
pub use reservation::Reservation;
pub(crate) use slow_log::oldest_of_busiest_caller;
pub use slow_log::{SLOW_ENTRIES_MAX, SlowEntry, SlowLogPatch, SlowLogSettings};
pub use traffic::{CommandName, Load};
pub(crate) use turns::begin_round_trip;
pub use turns::{admit, off_worker, pause, turn};

pub use crate::failure::OutOfMemory;
