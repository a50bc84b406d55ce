//! The node's data-channel service, which turns RPC calls into engine operations.
//!
//! Connections are distributed over worker threads, each with its own runtime. A single-key call runs on the
//! connection's task and writes its response directly into the outgoing buffer, unless it must wait for its namespace's
//! turn, for replicas (rule S5) or for a held key (rule S6). No call keeps a worker for long: a long request
//! runs in slices, and expensive operations and multi-key calls run on a few blocking threads. Replication messages
//! from other nodes arrive here too, and never wait for a turn.
//!
//! Reading order: `worker` → `connections` → `dispatch` → `point` → `response` → `many` → `bounds`, `walk_result` →
//! `replicate` → the files for single methods.

mod backup;
mod behind;
mod bounds;
mod changes;
mod claims;
mod commit_age;
mod compression;
mod connections;
mod diagnosis;
mod dispatch;
mod fence;
mod intents;
mod key_wait;
mod many;
mod other_backends;
pub(crate) mod point;
mod relay;
mod replicate;
mod response;
mod room;
mod shedding;
mod walk_result;
mod worker;

pub(crate) use dispatch::DataService;
pub(crate) use worker::spawn_workers;
