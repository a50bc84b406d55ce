//! A load generator with a consistency oracle: many clients send requests to a cluster, and every response is checked
//! against the values that are possible at that moment.
//!
//! ```text
//!  pacer ──► workers (own connections, no retries) ──► routers
//!                │ begin / end of each operation
//!                ▼
//!              Book: registers · counters · races   ──► violations
//!                    stats                          ──► failures, gaps, latencies
//! ```
//!
//! The oracle checks each key with bounded memory:
//!
//! - [`registers`]: a read returns nothing older than a write that was acknowledged, or a read that ended, before it
//!   began. It never returns a value that was never written, was rejected or was deleted.
//! - [`counters`]: each increment returns a unique sum, and a counter never decreases.
//! - [`races`]: of several `if_absent` writes to a key, only one wins, and its value stays.
//!
//! An operation with an unknown outcome may take effect at any later time, or never, and the checks allow both. They
//! use the order in which this process began and ended operations, so they do not depend on any clock.
//!
//! [`items`] is for tests that bring their own clients. It checks whole items, also through restarts of all nodes.
//!
//! Read [`load`] first, then `worker`, [`book`] and [`report`].

pub mod book;
pub mod counters;
pub mod items;
pub mod load;
pub mod options;
pub mod probe;
pub mod races;
pub mod readback;
pub mod registers;
pub mod report;
pub mod stats;
pub mod violation;
mod worker;
