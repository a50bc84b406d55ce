//! The node's data-channel service, which turns RPC calls into engine operations.
//!
//! Connections are distributed over worker threads, each with its own runtime. A single-key call runs on the
//! connection's task and writes its response directly into the outgoing buffer, unless it must wait for its namespace's
//! turn, for replicas (rule S5) or for a held key (rule S6). No call keeps a worker for long: a long request
//! runs in slices, and expensive operations and multi-key calls run on a few blocking threads. Replication messages
//! from other nodes arrive here too, and never wait for a turn.
//!
//! Reading order: `worker` → `node` (shared state and dispatch) → `point` → `slices`, `threads` → `waiting` →
//! `response` → `many` → `walks`, `bounds`, `walk_result` → `replicate` → the files for single methods and statistics.

mod accounts;
mod backup;
mod behind;
mod bounds;
mod changes;
mod claims;
mod diagnosis;
mod fence;
mod field_ttls;
mod history;
mod key_wait;
mod latency;
mod many;
mod node;
pub(crate) mod point;
mod pubsub;
mod relay;
mod replicate;
pub(crate) mod response;
pub(crate) mod slices;
mod threads;
pub(crate) mod times;
mod waiting;
mod walk_result;
mod walks;
mod worker;
mod writing;

pub(crate) use node::{DataService, Node};
pub(crate) use pubsub::PubSub;
pub(crate) use threads::blocking;
pub(crate) use worker::spawn_workers;
