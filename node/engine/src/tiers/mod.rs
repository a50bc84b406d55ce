//! The engine's side of tiering: records whose values are stored in a backend, either alone or in addition to memory.
//!
//! The engine does no IO. It tracks which rows must be written or deleted, and the node's tiering tasks do that and
//! report back. The table decides which items exist: a row is valid only while a record refers to it. A row that
//! readers can still see is neither overwritten nor deleted before the effect that replaces it is committed (rule S5).
//!
//! Reading order: `cached_value` (two-tier records) → `local` (rows on this node's disk) → `missing_rows` → `behind` (write-behind) →
//! `dropped` (orphaned rows) → `placeholders`.

pub(super) mod behind;
pub(super) mod cached_value;
pub(super) mod dropped;
pub(super) mod local;
mod missing_rows;
mod placeholders;
