//! The Redis data commands. Each is one synchronous function over the [`Keyspace`] trait, with one row in the [command table](find).
//!
//! A node runs a function on the key that it owns. A router runs the same function when a command has several keys, or when the node cannot
//! run it. There is no IO, clock or randomness here: the time and a seed come in through the [`Context`], so running a command again on the
//! same data gives the same result.

mod blocking;
mod context;
mod data;
mod error;
mod events;
pub mod glob;
mod keyspace;
mod memory;
pub mod number;
mod reply;
mod scan;
mod table;
mod time;
#[cfg(test)]
mod transcript;
mod value;

pub use blocking::Blocking;
pub use context::{Context, Environment};
pub use data::{SetCondition, SetOptions, copy_database};
pub use error::Error;
pub use keyspace::{Expiry, Keyspace, Member, Members, Meta, Prefetch, Put, Value};
pub use memory::MemoryKeyspace;
pub use reply::{Protocol, Reply, double_text, reply_length};
pub use scan::{ScanOptions, ScanTarget};
pub use table::{Args, CommandSpec, Keys, Permission, all, find};
pub use time::TimeUnit;
pub use value::type_name;

/// The version of Redis that Ringhold announces. Clients choose their commands by it.
pub const REDIS_VERSION: &str = "7.2.4";
