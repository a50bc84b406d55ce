//! The sharded table: the records, the replication state of their ranges, and the state that all shards share.
//!
//! Invariants, by their numbers in `docs/internals/safety-rules.md`:
//! - S2, E1, E2: every change at a primary becomes an effect, including expiries and evictions (`order`).
//! - S5: a response waits until the effects that it depends on are committed (`range/commit`).
//! - S6, O3: operations wait for held keys (`holds`), and fenced items cannot be held (`fences`).
//! - F1: a change reaches the change feed only after it is committed (`report`, `feed`).
//!
//! Records, eviction lists and indexes are protected by their shard's lock, and no thread holds two shards' locks. Each
//! node-wide lock documents its order relative to the shard locks. The view is replaced atomically, and three kinds of
//! state are lock-free:
//! - The limits, which are reserved by compare-and-swap before a record is linked (`records/budget`).
//! - The earliest expiry, which inserts lower and sweeps raise (`records/due`).
//! - Eviction hints: the published ranks, counts and ages of lists. They are rechecked under the lock, so an
//!   inconsistent hint only yields a slightly worse victim.
//!
//! Reading order: `engine` → `view` → `shard` → `space` → `link` → `order` → `range` → `expiry`. The other files can be
//! read independently.

pub(super) mod accesses;
pub(super) mod by_shard;
pub(super) mod claims;
pub(super) mod dictionaries;
pub(super) mod engine;
pub(super) mod expiry;
pub(super) mod feed;
pub(super) mod fences;
pub(super) mod field_expiry;
pub(super) mod holds;
pub(super) mod invalidations;
pub(super) mod key_stats;
pub(super) mod key_waits;
pub(super) mod lease;
pub(super) mod link;
pub(super) mod memory_cap;
pub(super) mod misses;
pub(super) mod now;
pub(super) mod order;
pub(super) mod outcome;
pub(super) mod prefetch;
pub(super) mod prefix_index;
pub(super) mod quota;
pub(super) mod quota_usage;
pub(super) mod range;
pub(super) mod read_notes;
pub(super) mod relisting;
pub(super) mod report;
pub(super) mod rows;
pub(super) mod sampling;
pub(super) mod sealing;
pub(super) mod shard;
pub(super) mod space;
pub(super) mod staged;
pub(super) mod stored_replies;
pub(super) mod tick_history;
pub(super) mod view;
pub(super) mod wipe;

pub(crate) use self::{
    by_shard::ROUND,
    claims::*,
    dictionaries::{CurrentDictionary, Dictionaries},
    holds::{Hold, Reservation, TURN_MS},
    key_stats::{prefix::*, timeline::*, times::*},
    link::*,
    prefetch::*,
    prefix_index::{INDEXED_RECORDS_MIN, PrefixIndex},
    relisting::*,
    shard::*,
    space::*,
    staged::*,
    view::*,
};
pub use self::{engine::*, holds::Turn, lease::*, memory_cap::MemoryCap, now::*, outcome::*, range::*, sealing::*};
