//! Tests of the whole engine through its public calls.
//!
//! Most files test one topic on a single engine, using `rig`. `model` compares the engine with a simple reference
//! model, `golden` checks the policies against known miss counts, and `cluster` tests replication between three
//! engines.

mod adviser;
mod analytics;
mod atomic;
mod bulk;
mod changes;
mod claims;
mod cluster;
mod compaction;
mod dictionaries;
mod expiry;
mod field_ttls;
mod golden;
mod handovers;
mod holds;
mod idle;
mod journal;
mod limits;
mod lists;
mod memory_cap;
mod model;
mod overhead;
mod overwrites;
mod policies;
mod pools;
mod prefixes;
mod quota;
mod ranges;
mod reads;
mod reservations;
mod retries;
pub(super) mod rig;
mod scripts;
mod shared_changes;
mod shared_removals;
mod sharing;
mod slices;
mod stale;
mod structures;
mod tiers;
mod walks;
mod warming;
mod writes;
