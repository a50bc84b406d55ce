//! The part of a router that all front ends share: the cache layer, client connections, settings and metrics.
//!
//! This crate knows no client protocol. Reading order: `options` → `shared` → `connections` → `usage` → `cache` → `routers` →
//! `metrics`.

pub mod cache;
pub mod connections;
pub mod metrics;
mod options;
pub mod routers;
mod shared;
pub mod usage;

pub use options::{ClientTimeouts, Options};
pub use shared::Shared;
