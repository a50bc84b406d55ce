//! What callers and namespaces may spend in a time: cluster-wide, although routers share nothing but the nodes.
//!
//! ```text
//! request ─▶ payer ─▶ window of this router ── used up ──▶ counter at the node that owns its key
//!                       ▲                                     │ one increment for a grant of many
//!                       └────────────── sum, time left ───────┘
//! ```
//!
//! A limit is a counter in the nodes that lives as long as its window, which the first request begins: an item of the cluster's own
//! namespace, copied, moved and expired like any other, so that routers need no protocol of their own. A router adds a whole grant
//! to it and then lets that many through by itself. So no more than the limit is let through, and less only by what is left of other
//! routers' grants: at most 2 % of the limit for each of them. While the counter cannot be reached a router goes on by itself, up
//! to what was left by its last word.
//!
//! What a namespace may *hold* each node keeps by itself, for the ranges that it leads.
//!
//! Reading order: `payer`, `window` (pure), `ledger`. Knows nothing of HTTP.

mod ledger;
mod payer;
mod prepaid;
mod window;

pub(crate) use ledger::Ledger;
pub(crate) use ledger::Told;
pub(crate) use payer::{Payer, network_of};
pub(crate) use prepaid::Prepaid;
pub use window::{RateLimit, RateLimitStatus};
