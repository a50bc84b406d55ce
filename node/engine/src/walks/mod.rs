//! Operations over many keys: scans, counts, bulk removals and statistics.
//!
//! A walk visits the shards in hash order and releases each shard's lock after a bounded number of records, so single-key
//! requests continue meanwhile. It reports the ranges that it served in the requested epoch from start to end, and the
//! router retries the others.
//!
//! Invariants, by their numbers in docs/internals/safety-rules.md:
//!
//! - The lease is checked after the walk (L8), and the response waits for any uncommitted write that the walk may have
//!   seen (S5).
//! - An invalidation is a series of ordinary deletes, each ordered with the other writes to its key (O2).
//!
//! Reading order: `selection` (the walk itself), `search` and `indexing` (faster ways to the matches), then
//! `scan`, `remove` with `sweep`, `survey`, `stats` and `analytics`.

pub(super) mod analytics;
pub(super) mod indexing;
mod key_filter;
pub(super) mod largest;
pub(super) mod remove;
pub(super) mod scan;
mod search;
pub(super) mod selection;
pub(super) mod stats;
pub(super) mod survey;
pub(super) mod sweep;
