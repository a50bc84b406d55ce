//! The part of a router that all front ends share: the cache layer, client connections, settings and metrics.
//!
//! This crate knows no client protocol. Each module depends only on those before it, which is also the reading order:
//! `clock`, `failure`, `striped`, `histogram`, `identity`, `view`, `usage`, `connections`, `cache`, `metrics`, `options`,
//! `shared`, `routers`.

pub mod cache;
mod clock;
pub mod connections;
mod failure;
mod histogram;
mod identity;
pub mod metrics;
mod options;
pub mod routers;
mod shared;
mod striped;
pub mod usage;
mod view;

pub use options::{ClientTimeouts, Options};
pub use shared::Shared;
