//! What a record is, what it costs, where it lies and how it is found.

mod allocation;
pub(super) mod block;
pub(super) mod budget;
pub mod charge;
pub(super) mod due;
mod head;
mod held;
pub(super) mod index;
pub(super) mod prefetch;
pub(super) mod reason;
pub(super) mod rows;
pub(super) mod slab;
mod spare;
pub(super) mod stub;
pub(super) mod tags;
pub(super) mod wheel;

pub(crate) use ringhold_model::structure::{Contents, ContentsRef, Edited, STRUCTURE_BYTES_MAX, Structure};

pub(crate) use self::{
    allocation::BLOCK_HEAD_BYTES,
    budget::*,
    charge::{Charge, items},
    due::*,
    index::*,
    prefetch::*,
    slab::*,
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

/// What `budget` and `due` are made of; the tests that try all orders put others in their place.
mod atomic {
    pub(super) use std::sync::atomic::{AtomicU64, Ordering};
}
