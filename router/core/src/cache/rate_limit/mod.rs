//! Cluster-wide rate limits for callers and namespaces, although routers share nothing but the nodes.
//!
//! ```text
//! request ─▶ payer ─▶ this router's window ── allowance used up ──▶ counter at the node that owns its key
//!                       ▲                                             │ one increment for many requests
//!                       └────────────── total, time left ─────────────┘
//! ```
//!
//! Each limit is a fixed-window counter whose window starts with the first request. The counter is an ordinary item in
//! the cluster's internal namespace, so it is replicated, moved and expired like any other, and routers need no
//! protocol of their own.
//!
//! A router adds a whole *allowance* to the counter, and then admits that many requests without asking again. So the
//! limit is never exceeded, and it is undershot only by the unused allowances of other routers, at most 2 % of the
//! limit each. While the counter is unreachable, a router keeps admitting requests up to the remainder that the counter
//! last reported.
//!
//! Quotas on stored items and bytes are enforced elsewhere: by each node, for the ranges of which it is the primary.
//!
//! Reading order: `charge` (the price of each call) → `window` (no IO) → `ledger`.

mod charge;
mod ledger;
mod window;

pub use charge::Demand;
pub(crate) use ledger::CounterState;
pub(crate) use ledger::Ledger;
