//! What nodes tell each other of their ranges, and what they make of it.

pub(super) mod answers;
mod appends;
pub(super) mod chunk;
pub(super) mod copies;
pub(super) mod follow;
pub(super) mod gather;
pub(super) mod loads;
pub(super) mod needs;
pub(super) mod plan;
pub mod range_status;
mod replica_eviction;
mod request;
