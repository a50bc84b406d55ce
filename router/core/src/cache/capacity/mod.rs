//! Predicts whether items fit without evicting others.
//!
//! `estimator` has the rules: which limits apply to a space, how much of a limit is usable, and how items spread over
//! the nodes. It works from the cluster state alone, which suffices for the statistics and for a restore. `forecast`
//! applies the same rules to individual keys and the nodes' current usage, for imports and large transactions.

mod estimator;
mod forecast;

pub use estimator::{Estimate, Estimator, LimitScope};
pub use forecast::{Capacity, Footprint, Limit};
