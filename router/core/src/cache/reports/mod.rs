//! Collects information about the cache for operators, and for the statistics and health endpoints.
//!
//! Reading order: `node_reports` (counters that each node keeps) → `survey` (a scan of all records) → `audit`.

mod audit;
mod diagnosis;
mod node_reports;
mod survey;

pub use diagnosis::{Findings, ReadSums};
