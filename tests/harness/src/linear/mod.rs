//! Linearizability checking for single keys.
//!
//! [`clients`] run concurrent operations on a few keys and record their history, and [`judge`] searches that history
//! for a valid order. [`kinds`] maps the operations to Redis commands for hashes, sets, locks and counters.

pub mod clients;
pub mod judge;
pub mod kinds;
