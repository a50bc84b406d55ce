//! Eviction that makes room at a replica.
//!
//! Only a range's primary may evict its records (rule E2), so a full replica depends on other nodes; decision 16
//! explains the design. When a replicated record does not fit, these steps are tried in order:
//!
//! 1. The replica applies it together with later removals in the same request (`follow`, `plan`).
//! 2. The replica's node evicts from the ranges that it leads, if they hold more than their share of its records
//!    (`request`).
//! 3. The primary counts the removals that are already in flight, and then evicts the first victims of all ranges that
//!    it shares with the replica (`cross_range`).
//! 4. The primary evicts from the same range instead if that range holds many records, or if step 3 has not helped
//!    (`in_range`).
//!
//! A full node that leads nothing evictable sends an eviction request to the primary of most of its records
//! (`request`). A large record that is in use is evicted only when all of this has failed (`eviction/large.rs`).

pub(super) mod cross_range;
mod in_range;
mod request;
