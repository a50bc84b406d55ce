//! The cache layer, which is the front ends' only way to the nodes. It knows no client protocol.
//!
//! ```text
//! front end ─▶ Cache ── permissions, rate limits, namespace ──▶ Dispatcher ══▶ nodes
//!     ▲                                                    routing, fan-out, retries
//!     └──────── outcomes, in the order of the operations ◀──────────┘
//! ```
//!
//! A front end parses requests and encodes responses; everything else happens here. Operations borrow from the front
//! end's request and outcomes from the nodes' responses, so nothing is copied on the way.
//!
//! Most modules add methods to [`Cache`]. In reading order:
//!
//! | module | contents |
//! | --- | --- |
//! | `operations`, `point_request`, `other_backends` | single-key operations, their options and their outcomes |
//! | `request` | the [`Cache`] itself, and how it runs those operations |
//! | `admission` | authentication |
//! | `rate_limit` | rate limits and operations quotas |
//! | `cluster` | following the cluster state, proposals and namespaces |
//! | `dispatch` | routing to nodes, retries and hedged reads |
//! | `transaction` | Redis commands and transactions |
//! | `bulk` | scans, listings, invalidations and clears |
//! | `pubsub` | publishing and mailboxes |
//! | `changes` | the change feed |
//! | `capacity` | predictions of what fits, and warnings about evictions |
//! | `reports` | statistics, surveys, findings and the audit log |

mod admission;
mod bulk;
mod capacity;
mod changes;
mod cluster;
mod commit_age;
mod dispatch;
mod operations;
mod other_backends;
mod point_request;
mod pubsub;
mod rate_limit;
mod reports;
mod request;
#[cfg(test)]
mod tests;
mod transaction;

pub use admission::{Admission, Authentication, ClaimRules, Provider};
pub use bulk::{FailedRemoval, Removal, Removed};
pub use capacity::{Capacity, Estimate, Estimator, Evicted, Evictions, Footprint, Limit, LimitScope, may_evict};
pub use changes::{Batch, Event, Listener, Notice, Position, ResetCause};
pub use cluster::poll_state;
pub use commit_age::CommitAge;
#[cfg(any(test, feature = "mock-cluster"))]
pub use dispatch::mock_cluster;
pub use dispatch::{
    Afterwards, Counters, Coverage, Entry, Filter, Observer, OwnWrites, Page, PageRequest, Progress, Reads, Tagged,
    UsedBackends,
};
pub use operations::{Access, Item, One, Operation, Operations, Outcome, OwnedOutcome, Sink, Subject, copy_outcome};
pub use other_backends::OtherBackends;
pub use point_request::Request;
use point_request::WhenHeld;
pub use pubsub::{Mailbox, MessageId};
pub use rate_limit::Demand;
pub use reports::{Findings, ReadSums};
pub use request::{Cache, Call, Loading};
pub use transaction::{
    Abort, Attempt, Command, CommandProgram, ISOLATED_KEYS_MAX, Isolation, KeyIndex, Terms, Transaction, Watched,
};

pub use crate::{
    clock::wall_ms,
    failure::{Applied, Failure, NO_AUTH, REPLY_TOO_LARGE, RateLimit, RateLimitStatus, Reason},
    identity::{
        ADMIN, Caller, CredentialRefusal, Permission, Reach, Scope, Secret, hash, id_text, new_id, new_text, parse_id,
    },
    view::ViewCell,
};
