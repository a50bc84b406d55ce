//! Reports on the clients of all routers, through any one of them. Decision 30 gives the reasons.
//!
//! ```text
//! Routers::query ──▶ every node ──▶ the routers that poll it ──▶ Query::respond
//!        └────────────────────────── this router ──────────────────▲
//! ```
//!
//! The router that was asked checks permissions and filters the results. Reading order: `query` → `relay` → `reports`.
//! `reach` compares this router's links with those of the others.

mod query;
mod reach;
mod relay;
mod reports;

pub use query::RouterReport;
pub use reach::probe_nodes;
pub use relay::{Merged, Routers};
pub use reports::is_administrator;
