//! The node's data-channel service, which turns RPC calls into engine operations.
//!
//! Connections are distributed over worker threads, each with its own runtime. A single-key call runs on the
//! connection's task and writes its response directly into the outgoing buffer, unless it must wait for replicas (rule
//! S5) or a held key (rule S6). Multi-key calls run on blocking threads in bounded steps, and only a few at a time
//! (`turns`), so that they never delay single-key calls. Replication messages from other nodes arrive here too.
//!
//! Reading order: `worker` → `node` (shared state and dispatch) → `point` → `waiting` → `many` → `turns`, `bounds`,
//! `walk_result` → `replicate` → the files for single methods and statistics.

mod backup;
mod behind;
mod bounds;
mod changes;
mod claims;
mod fence;
mod history;
mod key_wait;
mod latency;
mod many;
mod node;
pub(crate) mod point;
mod pubsub;
mod replicate;
pub(crate) mod times;
mod turns;
mod waiting;
mod walk_result;
mod worker;
mod writing;

pub(crate) use many::blocking;
pub(crate) use node::{DataService, Node};
pub(crate) use pubsub::PubSub;
pub(crate) use worker::spawn_workers;
