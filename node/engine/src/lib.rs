//! The cache engine of a node: sharded, bounded, with exact orders of eviction, expiry, tags, ordered walks, and copies on other nodes.
//!
//! ```text
//! Engine ── shards[top bits of the hash] ── Mutex<Shard>
//!              parts    one a range: role, history, remembered results (crate::replica), counts, who waits
//!              spaces   per (namespace, backend): index in hash order, tags, counts
//!              lists    per pool, strategy: order of eviction } records of ranges that
//!              wheel    deadlines                            } this node is primary of
//!              slots ── Block: key, metadata, tags, value in one refcounted allocation
//!
//! execute ─► order ─► history ─► gather ──► peer: follow ─► plan ─► its table
//!    ▲                              ▲                │
//!    └── Commit ◄── commit ◄── take_answers ◄────────┘
//! ```
//!
//! Pure and synchronous: no runtime, no IO, no clock (`Now` comes in), nothing is spawned. Invariants: limits are not
//! passed for a moment (but see `Plan::overdraw`); a record that is due, of an older generation, not committed, or of a range
//! that the node does not serve is never returned, listed or counted; role, epoch and lease are checked under the lock under
//! which a record is read or written; at a copy nothing changes but by its primary's word.
//! Deliberately absent: connections, frames, the replicated state's rules (`ringhold_model::cluster`).
//!
//! `ARCHITECTURE.md` says which folder holds what. Each needs only those before it: `records`, `policy`, `table`, `eviction`, `replication`,
//! `operations`, `walks`, `tiers`; `apply`, `changes` and `maintenance` drive them all.

mod apply;
mod changes;
mod eviction;
mod maintenance;
mod operations;
mod policy;
mod records;
pub mod replica;
mod replication;
pub mod seal;
mod table;
mod tiers;
mod walks;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use self::records::kept_bytes;
#[doc(hidden)]
pub use self::replication::range_status;
pub use self::{
    operations::{
        deferred::Deferred,
        prepare::Prepared,
        stub_write::{StubWrite, incremented, incremented_value},
        turns::Queued,
    },
    records::{Block, DroppedRow, Reason, RecordLocation, Rows, STUB_BYTES, WantedRow, charge, free_spare_blocks},
    replication::gather::{Batch, EncodedBatch, GatherLimits},
    table::{
        Always, CHUNK_BYTES, Commit, CommitOutcome, Engine, Executed, Item, Lease, Now, Options, Outcome, SHARDS_MAX,
        Sealing, Turn,
    },
    tiers::{behind::Lag, local::Unwritten},
    walks::{
        remove::{Purge, Removal},
        scan::{Count, FirstKeys, Page},
        selection::Stop,
        stats::Counts,
        survey::Found as Surveyed,
    },
};
#[doc(hidden)]
pub use self::{replica::Wish, replication::gather::EncodedBatch as Spoken};
pub use crate::replica::{MembershipProposal, Silences};
