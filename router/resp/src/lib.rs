//! The Redis front end: RESP2 and RESP3 on top of the same cache layer that REST uses. To a client, the whole cluster
//! looks like one standalone Redis 7.4 server.
//!
//! ```text
//! connection ─▶ request ─▶ pipeline ─┬─ batch ── data commands ──▶ cache ══▶ nodes
//!                                    └─ router commands: connection, server, pub/sub, keyspace, MULTI
//! ```
//!
//! The commands of one connection run in order. Each gets exactly one reply, even if it fails, because clients match
//! replies to commands by counting.
//!
//! Reading order: `front` with `clients` and `settable` → `connection` → `request` → `session` → `pipeline` → `batch` →
//! `context` → `known` → `commands` → `blocking` with `lock_signal` → `subscriptions` → `pubsub` → `changes`.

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
mod known;
mod lock_signal;
mod pipeline;
mod pubsub;
mod request;
mod session;
mod settable;
pub mod simulated;
mod subscriptions;
#[cfg(test)]
mod tests;
mod watches;

pub use commands::{command_names, has_command};
pub use front::{Common, Redis};
