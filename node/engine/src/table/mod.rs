//! The sharded table: the records, the replication state of their ranges, and the state that all shards share.
//!
//! Invariants, by their numbers in `docs/internals/safety-rules.md`:
//! - S2, E1, E2: every change at a primary becomes an effect, including expiries and evictions (`order`).
//! - S5: a response waits until the effects that it depends on are committed (`range/commit`).
//! - S6, O3: operations wait for held keys (`holds`), and fenced items cannot be held (`fences`).
//! - S8, S10: an intent blocks its key at every replica (`intents`), which notes when it ends (`recent_commits`).
//! - F1: a change reaches the change feed only after it is committed (`report`, `feed`).
//!
//! Records, eviction lists and indexes are protected by their shard's lock. The view is replaced atomically, and
//! three kinds of state are lock-free:
//! - The limits, which are reserved by compare-and-swap before a record is linked (`records/budget`).
//! - The earliest expiry, which inserts lower and sweeps raise (`records/due`).
//! - Eviction hints: the published ranks, counts and ages of lists. They are rechecked under the lock, so an
//!   inconsistent hint only yields a slightly worse victim.
//!
//! Reading order: `engine` → `view` → `shard` → `space` → `link` → `order` → `range` → `expiry`. The other files can be
//! read independently.
//!
//! # Lock order
//!
//! A thread that holds one of these locks may take only those further down the list:
//!
//! 1. `Jobs::adviser`.
//! 2. `Engine::registry`, which is held while a cluster state is applied.
//! 3. One of `Jobs::usage_history`, `Jobs::dictionary_charges` and the [`Drain`] of `Jobs::switches`. A drain can last
//!    for seconds, so the holder of the registry only tries to get it.
//! 4. One shard. No thread holds the locks of two shards.
//! 5. All other locks, such as those within [`Shared`], a pool or a space. They are held only briefly.
//!
//! The locks of the last group may nest, as the outbox's do. But none is taken under the tick history, the sampler's queue,
//! S3-FIFO's ghosts, the pending switches or a dictionary's schedule.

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
pub(super) mod intent_record;
pub(super) mod intents;
pub(super) mod invalidations;
mod jobs;
pub(super) mod kept_results;
pub(super) mod key_stats;
pub(super) mod key_waits;
pub(super) mod lease;
pub(super) mod link;
pub(super) mod memory_cap;
pub(super) mod misses;
pub(super) mod now;
pub(super) mod order;
pub(super) mod outcome;
mod overwrites;
pub(super) mod prefetch;
pub(super) mod prefix_index;
pub(super) mod quota;
pub(super) mod quota_usage;
pub(super) mod range;
pub(super) mod read_notes;
mod recent_commits;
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

pub(crate) use self::memory_cap::{StubLimits, Stubs};
pub(crate) use self::{
    by_shard::ROUND,
    claims::*,
    dictionaries::{CurrentDictionary, Dictionaries},
    field_expiry::can_expire_fields,
    holds::{Hold, HoldPurpose, Reservation, TURN_MS},
    intent_record::{IntendedWrite, Intent, IntentHead},
    jobs::{
        adviser::AdviserState,
        relisting::*,
        switch_queue::{Drain, Switch},
    },
    kept_results::KeptResult,
    key_stats::prefix::*,
    link::*,
    overwrites::ReservedOverwrite,
    prefetch::*,
    prefix_index::{INDEXED_RECORDS_MIN, PrefixIndex},
    shard::*,
    space::*,
    staged::*,
    view::*,
};
pub use self::{engine::*, holds::Turn, lease::*, memory_cap::MemoryCap, now::*, outcome::*, range::*, sealing::*};
