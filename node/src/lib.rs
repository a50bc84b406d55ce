//! A Ringhold node: RPC service, replication, tiering, health and metrics.
//!
//! What a node guarantees: it serves a range only in the epoch that the replicated state gives it, it never takes a role
//! that a former run of it held, and its limits hold at every moment. It knows nothing of REST, routers' plans or clients.
//!
//! The cache itself is in `ringhold-engine`, and the drivers of external backends are in `ringhold-backends`. This crate runs them.
//!
//! Reading order: `service` (build and run) -> `rpc` (incoming calls) -> `replication` (connections to replicas) -> `tiering` (values in
//! backends) -> `housekeeping` and `proposals` -> `leaving` -> `health` and `metrics`.

pub mod backend;
mod clock;
mod filled;
mod health;
mod housekeeping;
mod lease;
mod leaving;
mod metrics;
mod options;
mod proposals;
mod replication;
mod rpc;
mod service;
#[doc(hidden)]
pub mod simulated;
mod tiering;

pub use options::{IgnoredSettings, MachineWarnings, Options};
pub use ringhold_engine::{self as engine, replica, seal};
pub use ringhold_raft::{Formation, Founding, Handle, Listen, StoreKind, Timings};
pub use service::{Error, Node};
