//! Ringhold's router: starts the workers and serves the REST and Redis front ends on their ports.
//!
//! A router is stateless. It follows the cluster state and stores no data, so any number of routers can serve the same
//! cluster. It never hides a partial failure: a response reports when part of the cluster did not contribute. It knows
//! neither Raft's internals nor how nodes store data.
//!
//! The front ends are the crates `ringhold-rest` and `ringhold-resp`. Both reach the nodes through
//! `ringhold-router-core`.

mod jwks;
mod service;
pub mod simulated;
mod trust;

/// The parsers of both front ends, exposed for fuzz tests.
pub mod any_bytes {
    pub use ringhold_resp::any_bytes::commands;
    pub use ringhold_rest::any_bytes::refusals;
    pub use ringhold_router_core::cache::Position;
}

pub use jwks::{InvalidJwksSource, JwksSource};
pub use ringhold_model::limits::Limits;
pub use ringhold_resp::has_command as has_redis_command;
pub use ringhold_router_core::{
    ClientTimeouts, Options,
    cache::{Authentication, ClaimRules, Estimator, Secret},
    connections::{InvalidProxy, TlsFault, TlsFiles, TrustedProxy},
    usage::SlowLogSettings,
};
pub use service::{BuildError, Router};
pub use trust::{IdentityProvider, Trust, TrustError};
