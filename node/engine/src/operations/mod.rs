//! Reads and writes of single keys.

pub(super) mod check;
mod claim;
mod commit;
mod context;
pub(super) mod deferred;
mod delete;
mod draft;
mod edit;
mod keep_ttl;
mod key_wait;
mod keyspace;
mod members;
mod naming;
pub(super) mod point;
pub(super) mod prepare;
mod reads;
mod room;
mod run;
mod script;
mod stage;
pub(super) mod stub_write;
mod superseded;
mod touch;
mod transact;
pub(super) mod turns;
pub(super) mod values;
pub(super) mod write;
