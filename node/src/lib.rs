//! A Ringhold node: RPC service, replication, tiering, health and metrics.
//!
//! A node serves a range only in the epoch that the replicated state assigns to it, and only while it holds a lease
//! (rule L1). It never assumes a role of one of its earlier incarnations (rule L7), and it stays within its limits at
//! all times. It knows nothing about REST, clients or how routers plan requests.
//!
//! The cache itself is in `ringhold-engine`, and the drivers of external backends are in `ringhold-backends`. This
//! crate runs them.
//!
//! `ARCHITECTURE.md` lists the layers of the modules. Reading order: `service` (build and run) → `node` and `base`
//! (shared state) → `rpc` (incoming calls) → `execution` → `replication` (connections to replicas) → `tiering` (values
//! in backends) → `housekeeping` and `proposals` → `leaving` → `persist` → `diagnostics`, `health` and `metrics`.

pub mod backend;
mod base;
mod clock;
mod diagnostics;
mod execution;
mod filled;
mod health;
mod housekeeping;
mod lease;
mod leaving;
mod memory;
mod metrics;
mod migrations;
mod node;
mod options;
mod persist;
mod proposals;
mod pubsub;
mod replacement;
mod replication;
mod resolver;
mod rpc;
mod service;
pub mod simulated;
mod stop_timeout;
mod tiering;

pub use memory::ProcessMemory;
pub use options::{IgnoredSettings, MachineWarnings, Options};
pub use ringhold_engine::{self as engine, replica, seal};
pub use ringhold_raft::{Formation, Founding, Handle, Listen, StoreKind, Timings};
pub use service::{Error, Node};
