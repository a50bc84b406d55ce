//! The cache under the fronts: a caller, a namespace by its name, operations and a deadline come in, outcomes go out.
//!
//! ```text
//! front ─▶ Cache ── whose? how much? which namespace? ──▶ Dispatcher ══▶ nodes
//!   ▲       admission, spending, namespaces                 plan, fan-out, retries
//!   └────── each outcome, in the order of the operations ◀──────┘
//! ```
//!
//! A front reads requests of its protocol and writes answers to them; all else is here. Operations are read where they lie in the front's
//! request, and outcomes where they lie in the nodes' answers, so that nothing is collected on the way. Knows no HTTP, no JSON and no other
//! protocol of clients; a test keeps it so (`model/tests`).
//!
//! Reading order: `operations` (what a front gives and takes) → `service` → `namespace` → `claims` → `listing`, `walk`, `removal`, `change`,
//! `pubsub` → `figures`, `survey`, `audit`, `room`, `evictions` → `identify` and `admission` (who may what) → `charge` and `spending` (how much)
//! → `dispatch` (nodes) → `view` (what is known of the cluster) → `failure`.

mod admission;
mod audit;
mod change;
mod charge;
mod claims;
mod dispatch;
mod evictions;
mod failure;
mod figures;
mod identify;
mod level;
mod listing;
mod namespace;
mod operations;
mod pubsub;
mod removal;
mod reservations;
mod room;
mod service;
mod spending;
mod survey;
#[cfg(test)]
mod tests;
mod view;
mod view_watch;
mod walk;

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use admission::{
    ADMIN, Admission, Caller, Need, Reach, Scope, Tenant, hash, id_text, new_id, new_text, parse_id,
};
pub use admission::{Authentication, Secret};
pub(crate) use charge::Demand;
pub(crate) use claims::Loading;
#[cfg(test)]
pub(crate) use dispatch::twin;
pub(crate) use dispatch::{Afterwards, Counters, Coverage, Entry, Filter, Page, PageRequest, Reads, Tagged};
pub(crate) use evictions::{Evicted, Evictions};
pub(crate) use failure::{Applied, Failure, Reason};
pub(crate) use operations::{
    Access, Held, Independent, Item, One, Operation, Operations, Outcome, Sink, Subject, held,
};
pub(crate) use pubsub::Feed;
pub(crate) use removal::Removed;
pub(crate) use service::{Cache, Call};
pub(crate) use spending::{Standing, network_of};
pub(crate) use view::ViewCell;
pub(crate) use view_watch::watch;

/// Wall clock, milliseconds since 1970.
pub(crate) fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
