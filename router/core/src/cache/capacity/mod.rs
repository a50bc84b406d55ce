//! Predicts whether items fit without evicting others, and explains evictions.
//!
//! `estimator` has the rules: which limits apply to a space, how much of a limit is usable, and how items spread over
//! the nodes. It works from the cluster state alone, which suffices for the statistics and for a restore. `forecast`
//! applies the same rules to individual keys and the nodes' current usage, for imports and large transactions.
//! `eviction_risk` decides whether a namespace can be evicted at all.
//!
//! `evictions` counts the evictions during a bulk write. `item_limit_warnings` and `reservation_warnings` detect limits
//! that cause unexpected evictions.

mod estimator;
mod eviction_risk;
mod evictions;
mod forecast;
mod item_limit_warnings;
mod reservation_warnings;

pub use estimator::{Estimate, Estimator, LimitScope};
pub use eviction_risk::may_evict;
pub use evictions::{Evicted, Evictions};
pub use forecast::{Capacity, Footprint, Limit};
