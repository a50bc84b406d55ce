//! The Redis front: RESP2 and RESP3 over the same cache that REST has. The whole cluster looks like one Redis 7.2 without slots.
//!
//! ```text
//! connection ─▶ request ─▶ pipeline ─┬─ batch ── data commands ──▶ cache ══▶ nodes
//!                                    └─ commands of the router: connection, server, pub/sub, keyspace, MULTI
//! ```
//!
//! The commands of one connection run in order, and each has exactly one reply whatever happens, because clients count the replies.
//!
//! Reading order: `front` with `clients` and `settable` → `connection` → `request` → `session` → `pipeline` → `batch` → `context` → `commands`
//! → `blocking` → `pubsub` → `changes`.

#[doc(hidden)]
pub mod any_bytes;
mod batch;
mod blocking;
mod changes;
mod clients;
mod commands;
mod connection;
mod context;
mod errors;
mod front;
mod pipeline;
mod pubsub;
mod request;
mod session;
mod settable;
#[doc(hidden)]
pub mod simulated;
#[cfg(test)]
mod tests;

pub use commands::{command_names, has_command};
pub use front::{Common, Redis};
