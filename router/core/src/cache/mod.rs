//! The cache under the fronts: a caller, a namespace by its name, operations and a deadline come in, outcomes go out.
//!
//! ```text
//! front ─▶ Cache ── whose? how much? which namespace? ──▶ Dispatcher ══▶ nodes
//!   ▲       admission, rate limits, namespaces              plan, fan-out, retries
//!   └────── each outcome, in the order of the operations ◀──────┘
//! ```
//!
//! A front reads requests of its protocol and writes answers to them; all else is here. Operations are read where they lie in the front's
//! request, and outcomes where they lie in the nodes' answers, so that nothing is collected on the way. It knows no client protocol.
//!
//! Reading order: `operations` (what a front gives and takes) → `service` → `namespace` → `transaction` → `claims` → `listing`, `walk`, `removal`, `change`,
//! `pubsub`, `changes` → `figures`, `survey`, `audit`, `room`, `capacity`, `evictions` → `identify` and `admission` (who may what) → `charge` and `rate_limit` (how much)
//! → `dispatch` (nodes) → `view` (what is known of the cluster) → `failure`.

mod admission;
mod audit;
mod backup;
mod capacity;
mod change;
mod changes;
mod charge;
mod claims;
mod dispatch;
mod error_reply;
mod evictions;
mod failure;
mod figures;
mod identify;
mod level;
mod listing;
mod namespace;
mod node_troubles;
mod operations;
mod pubsub;
mod rate_limit;
mod recent_holds;
mod removal;
mod reservations;
mod room;
mod service;
mod survey;
#[cfg(test)]
mod tests;
mod transaction;
mod view;
mod view_watch;
mod walk;

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use admission::Tenant;
pub use admission::{ADMIN, Admission, Caller, Permission, Reach, Scope, hash, id_text, new_id, new_text, parse_id};
pub use admission::{Authentication, Secret};
pub use capacity::{Capacity, Estimate, Estimator, Footprint, Limit, LimitScope};
pub use changes::{Batch, Event, Listener, Notice, Position, ResetCause};
pub use charge::Demand;
pub use claims::Loading;
#[cfg(any(test, feature = "mock-cluster"))]
#[doc(hidden)]
pub use dispatch::mock_cluster;
pub use dispatch::{Afterwards, Counters, Coverage, Entry, Filter, OwnWrites, Page, PageRequest, Reads, Tagged};
pub use error_reply::{NO_AUTH, REPLY_TOO_LARGE};
pub use evictions::{Evicted, Evictions};
pub use failure::{Applied, Failure, Reason};
pub use operations::{
    Access, Independent, Item, One, Operation, Operations, Outcome, OwnedOutcome, Sink, Subject, WhenHeld, held,
};
pub use pubsub::{Feed, MessageId};
pub(crate) use rate_limit::network_of;
pub use rate_limit::{RateLimit, RateLimitStatus};
pub use removal::Removed;
pub use service::{Cache, Call};
pub use transaction::{
    Abort, Attempt, Command, CommandProgram, ISOLATED_KEYS_MAX, Isolation, KeyIndex, Terms, Transaction, Watched,
};
pub use view::ViewCell;
pub use view_watch::watch;

/// Returns the wall-clock time in milliseconds since the Unix epoch.
#[inline]
pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
