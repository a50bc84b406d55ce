//! The data plane's service: calls of the data channel → engine.
//!
//! Worker threads, each with a runtime of its own, take connections in turn. Calls on single keys are answered on the
//! connection's task, straight into its outgoing buffer, unless copies have to hold what they wrote first; calls over many keys
//! run on the runtime's blocking threads in bounded steps, few of them at once (`turns`), so that they never hold up the others.
//! Other nodes' messages about copies come here too.

mod backup;
mod behind;
mod bounds;
mod changes;
mod claims;
mod fence;
mod found;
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
mod worker;
mod writing;

pub(crate) use many::blocking;
pub(crate) use node::{DataService, Node};
pub(crate) use pubsub::PubSub;
pub(crate) use worker::spawn_workers;
