//! Shards: records together with the history of their ranges, and what all shards share.
//!
//! Records, lists and indexes are under their shard's lock; nobody holds two shards' locks, and the locks of tables that all shards share
//! (ghosts, timelines, registry) have an order that their comments tell. Besides that there is: limits (`budget`: compare-and-swap before
//! linking), when something is due (`due`: lowered under shards' locks, raised by sweeps), and hints (published ranks and counts of lists,
//! ages: whoever follows one looks again under the lock; a torn one costs a victim that was not the very first). The view is replaced as a
//! whole.

pub(super) mod by_shard;
pub(super) mod claims;
pub(super) mod engine;
pub(super) mod expiry;
pub(super) mod feed;
pub(super) mod fences;
pub(super) mod holds;
pub(super) mod key_stats;
pub(super) mod key_waits;
pub(super) mod lease;
pub(super) mod led;
pub(super) mod link;
pub(super) mod now;
pub(super) mod order;
pub(super) mod outcome;
pub(super) mod prefetch;
pub(super) mod quota;
pub(super) mod range;
pub(super) mod report;
pub(super) mod rows;
pub(super) mod sealing;
pub(super) mod shard;
pub(super) mod space;
pub(super) mod staged;
pub(super) mod stored_replies;
pub(super) mod view;

pub(crate) use self::{
    by_shard::ROUND,
    claims::*,
    holds::{Hold, Reservation, TURN_MS},
    key_stats::{prefix::*, timeline::*, times::*},
    link::*,
    prefetch::*,
    shard::*,
    space::*,
    staged::*,
    view::*,
};
pub use self::{engine::*, holds::Turn, lease::*, now::*, outcome::*, range::*, sealing::*};
