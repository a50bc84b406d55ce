//! Requests over many keys, which are sent to the primaries of all ranges. Their results report which ranges
//! contributed.
//!
//! A clear or an invalidation is reported as done only when no removed record can be read any more (rules O1 and O2),
//! and it runs behind a fence (rule O3).
//!
//! Reading order: `scan` (pages in hash order, and counts) → `listing` (pages in key order) → `removal` → `queue` →
//! `sharing` → `all_backends`.

mod all_backends;
mod listing;
mod queue;
mod removal;
mod scan;
mod sharing;
#[cfg(test)]
mod sharing_tests;
#[cfg(test)]
mod tests;

pub(super) use queue::RemovalQueue;
pub use queue::{FailedRemoval, Removal};
pub use removal::Removed;
