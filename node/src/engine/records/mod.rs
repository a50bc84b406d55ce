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
mod size_class;
pub(super) mod slab;
mod spare;
pub(super) mod structure;
pub(super) mod stub;
pub(super) mod tags;
mod tree;
pub(super) mod wheel;

#[cfg(test)]
pub(crate) use self::spare::kept_bytes;
pub(crate) use self::{
    allocation::BLOCK_HEAD_BYTES,
    budget::*,
    charge::{Charge, items},
    due::*,
    index::*,
    prefetch::*,
    slab::*,
    structure::*,
    tags::*,
    wheel::*,
};
pub use self::{block::*, reason::*, rows::*, spare::free_spare_blocks, stub::*};

/// What `budget` and `due` are made of; the tests that try all orders put others in their place.
mod atomic {
    pub(super) use std::sync::atomic::{AtomicU64, Ordering};
}
