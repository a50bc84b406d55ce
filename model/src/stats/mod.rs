//! Merges the statistics of nodes into those of the cluster. The types are defined in `wire`.
//!
//! Counters are summed, histograms are summed bucket by bucket, and rates are computed from the sums instead of being
//! averaged. Merging is associative and commutative, so the order of the nodes' responses does not matter.

mod histogram;
mod rates;
mod room;
mod rows;
mod space;
mod survey;
mod usage;

pub use rates::Rates;
pub use room::Room;
pub use space::WINDOW_SECONDS;
use space::percent;
pub use survey::ttl_bucket;
pub use usage::MINUTES_KEPT;

#[cfg(test)]
mod tests;
