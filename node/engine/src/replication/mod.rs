//! Connects the replication state machine (`crate::replica`) to the table: builds the primary's messages, applies them
//! at a replica, and handles the responses.
//!
//! ```text
//! primary   gather ──── request ───▶ request ▶ round ▶ follow ▶ plan   replica
//!         responses ◀── response ────────┘
//! ```
//!
//! Invariants, by their numbers in `docs/internals/safety-rules.md`:
//! - S1, S3: a replica applies each range's effects in order, and keeps their versions.
//! - S4: an operation's result is stored together with its effect.
//! - C1: a chunk is read and applied at the same position of the range's history.
//! - C9: a chunk replaces all retained records in its interval, except those that the primary has confirmed.
//! - D1: a replica accepts a compressed record only if it has the record's dictionary.
//! - E1, E2: a replica never drops a record on its own. If it is full, it refuses the effect and the primary evicts.
//!
//! Reading order: `gather`, `batch` → `request`, `scope` → `round` → `follow` → `plan`, `needs` → `responses` →
//! `gather_fills`, `chunk`, `loads` → `fill`, `reuse`, `inventory` → `replica_eviction` → `replicas`, `range_status`,
//! `read_notes`, `dictionaries`.

pub(super) mod batch;
pub(super) mod chunk;
mod dictionaries;
mod fill;
pub(super) mod follow;
pub(super) mod gather;
mod gather_fills;
mod inventory;
pub(super) mod loads;
pub(super) mod needs;
pub(super) mod plan;
pub mod range_status;
mod read_notes;
mod replica_eviction;
pub(super) mod replicas;
mod request;
pub(super) mod responses;
mod reuse;
mod round;
mod scope;
