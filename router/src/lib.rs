//! Ringhold's router: it starts the workers and puts the REST and Redis front ends on their ports.
//!
//! A router is stateless: it knows the cluster by following the replicated state, owns no data, and any number of them serve
//! the same cluster. What it promises is partial failure that shows: an answer never hides that a part of the cluster did
//! not contribute. It knows nothing of Raft's insides or of how nodes store things.
//!
//! The front ends are the crates `ringhold-rest` and `ringhold-resp`. Both reach the nodes through `ringhold-router-core`.

mod service;
#[doc(hidden)]
pub mod simulated;

/// The parsers of both front ends, for tests with arbitrary bytes.
#[doc(hidden)]
pub mod any_bytes {
    pub use ringhold_resp::any_bytes::commands;
    pub use ringhold_rest::any_bytes::refusals;
}

pub use ringhold_model::limits::Limits;
pub use ringhold_resp::has_command as has_redis_command;
pub use ringhold_rest::{json, rest};
pub use ringhold_router_core::{
    ClientTimeouts, Options,
    cache::{Authentication, Secret},
    connections::{TlsFault, TlsFiles},
};
pub use service::{BuildError, Router};

/// Another name for [`ClientTimeouts`].
pub type Patience = ClientTimeouts;
