//! Makes room by freeing expired records and evicting live ones.
//!
//! A thread that needs room picks the fullest eviction list and, within it, the shard whose first record has the lowest
//! rank. It locks that shard, and the policy either evicts or spares the record. Every policy is therefore exact for
//! the whole node with one evicting thread, and off by at most the evictions in flight with several.
//!
//! Invariants:
//!
//! - Only a range's primary evicts or expires its records, and it replicates each removal as an effect (rules E1 and
//!   E2).
//! - A record is never evicted to make room for its own write, nor while a transaction holds it.
//!
//! A failover or a config change can move millions of records between lists. Only a bounded number move while the
//! cluster state is applied, or the lease would expire meanwhile. The rest move in the background.
//!
//! Reading order: `room` (reserving and freeing), `victim` (choosing a record), `evict_record` (evicting it), then the
//! exemptions `pinned`, `reserved`, `structures` and `large`, and finally `listing` with `sample` (role changes) and `switch`
//! (config changes). `idle` only speeds up `victim` on a node with many pools.

pub(super) mod cause;
pub(super) mod evict_record;
mod idle;
pub(super) mod large;
pub(super) mod listing;
mod pinned;
pub(super) mod reserved;
pub(super) mod room;
pub(super) mod sample;
pub(super) mod structures;
pub(super) mod switch;
pub(super) mod victim;

pub(crate) use self::{
    cause::Cause,
    large::{LargeInUse, headroom},
    room::FullLimit,
    sample::SAMPLE,
    switch::Switcher,
    victim::{fullest_list, in_eviction_order, ranks_comparable},
};
