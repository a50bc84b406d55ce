//! A node's cache engine: a sharded, bounded in-memory table with exact eviction order, expiry, tags, ordered scans and
//! replication.
//!
//! ```text
//! Engine ── shards[top bits of the hash] ── Mutex<Shard>
//!              parts    one per range: role, tail and results (crate::replica), totals, waiters
//!              spaces   one per (namespace, backend): index in hash order, tags, counters
//!              lists    eviction order, per pool and policy } only for the ranges
//!              wheel    expiry deadlines                    } that this node leads
//!              slots ── Block: key, metadata, tags and value in one reference-counted allocation
//!
//! execute ─► order ─► tail ─► gather ─────► peer: follow ─► plan ─► its table
//!    ▲                           ▲                   │
//!    └── Commit ◄── commit ◄── handle_responses ◄────┘
//! ```
//!
//! The engine is synchronous. It has no async runtime, IO or clock (callers pass [`Now`]), and spawns nothing.
//! Connections and framing belong to the node, and the cluster's state machine to `ringhold_model::cluster`.
//!
//! Invariants, with their numbers in `docs/internals/safety-rules.md`:
//! - Limits are never exceeded, not even briefly, except to finish a takeover or to replicate a dirty record
//!   (`Plan::overdraw`). A lowered limit
//!   is reached in the background.
//! - A record is not returned, listed or counted if it is expired, cleared or uncommitted (S5), or if the node does not
//!   serve its range.
//! - Role, epoch and lease are checked under the same lock under which a record is read or written (L8).
//! - A replica changes records only as its primary orders (S2, E1, E2).
//!
//! `ARCHITECTURE.md` describes the folders. Each depends only on those before it, which is also the reading order:
//! `records`, `policy`, `simulation`, `table`, `eviction`, `replication`, `operations`, `walks`, `tiers`. The modules
//! `adviser`, `apply`, `changes`, `compaction`, `compression`, `diagnosis`, `maintenance`, `saved` and `trimming` drive
//! them all.

mod accounting;
mod adviser;
mod apply;
mod changes;
mod compaction;
mod compression;
mod container_guard;
mod diagnosis;
mod eviction;
mod maintenance;
mod operations;
mod policy;
mod records;
pub mod replica;
mod replication;
mod saved;
pub mod seal;
mod simulation;
mod table;
mod tiers;
mod trimming;
mod walks;

#[cfg(test)]
mod tests;

pub use self::{
    compaction::Compaction,
    compression::Trained,
    operations::{
        change::StagedChange,
        context::Spent,
        decisions::{PreparedKey, StoredDecision},
        deferred::Deferred,
        interrupted::Interrupted,
        overwrite::Overwrite,
        prepare::Prepared,
        slices::{Execution, Slice},
        stored::KeyWrite,
        turns::Queued,
        work::Place,
    },
    records::{
        Block, DroppedRow, PLACEHOLDER_TAG, Reason, RecordLocation, Rows, WantedRow, charge, free_spare_blocks,
        kept_bytes, stub_bytes,
    },
    replication::{
        batch::{Batch, EncodedBatch, GatherLimits},
        range_status,
    },
    saved::{Loader, SavedPart, SavedRange},
    table::{
        Always, CHUNK_BYTES, Commit, CommitOutcome, Engine, Executed, Item, Lease, MemoryCap, Now, Options, Outcome,
        Sealing, Turn, reply_bytes,
    },
    tiers::{behind::Lag, cached_value::Presence, local::Unwritten},
    walks::{
        remove::{Purge, Removal},
        scan::{Count, FirstKeys, Page},
        selection::{Stop, WalkLimits},
        stats::Counts,
        survey::Surveyed,
    },
};
pub use crate::replica::{MembershipProposal, Silences};
