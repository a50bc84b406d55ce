//! The storage layout of records, their memory accounting, and the data structures that find them. Nothing here knows
//! about ranges, replication or eviction policies.
//!
//! A record is an immutable, reference-counted *block* with its key and value, plus a mutable *slot* with its access
//! statistics, deadline and list links. Readers clone the block's pointer under the shard's lock and read it after
//! unlocking.
//!
//! The limits hold at all times (guarantee 8 in docs/reference/correctness.md), because room is reserved before a
//! record is inserted and released only after it is removed.
//!
//! Reading order: `block` (with `head`, `allocation` and `shared_bytes`), `slab`, `index`, `charge`, `budget`, then `wheel`, `due` and
//! `field_schedule` for expiry. `stub`, `residence` and `rows` cover values that a backend stores. `tags` and `key_tree`
//! (with `directory` and `key_leaf`) find records by tag and by prefix.

mod actors;
mod allocation;
pub(super) mod block;
pub(super) mod budget;
pub mod charge;
mod directory;
pub(super) mod due;
mod field_schedule;
mod head;
pub(super) mod index;
mod key_leaf;
mod key_tree;
pub(super) mod prefetch;
pub(super) mod reason;
pub(super) mod removals;
mod residence;
mod rows;
mod shared_bytes;
pub(super) mod slab;
mod spare;
mod split_map;
pub(super) mod stub;
pub(super) mod tags;
#[cfg(test)]
pub(super) mod visits;
pub(super) mod wheel;

pub(crate) use ringhold_model::structure::{Contents, ContentsRef, Edited, STRUCTURE_BYTES_MAX, Structure};

pub(crate) use self::{
    allocation::BLOCK_HEAD_BYTES,
    budget::*,
    charge::{Charge, items},
    due::*,
    field_schedule::FieldSchedule,
    index::*,
    key_tree::KeyTree,
    prefetch::*,
    slab::*,
    split_map::table_of,
    tags::*,
    wheel::*,
};
pub use self::{
    block::*,
    reason::*,
    rows::*,
    spare::{free_spare_blocks, kept_bytes},
    stub::*,
};

/// The atomics that `budget` and `due` use. The loom tests substitute their own.
mod atomic {
    pub(super) use std::sync::atomic::{AtomicU64, Ordering};
}
pub(crate) use self::{
    actors::Actors,
    removals::{PastRemoval, Removals},
};
