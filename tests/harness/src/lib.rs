//! Support code that the integration test suites share. In reading order:
//!
//! - [`wait`] and [`status`] poll for a condition, so that no test has to sleep.
//! - [`cluster`] runs a cluster inside the test process. [`fleet`] runs a cluster of real processes, each a
//!   [`process`].
//! - [`machine`] makes tests independent of the machine's limits.
//! - [`client`], [`events`], [`http`] and [`direct`] are clients for REST, the event stream, raw HTTP and the nodes'
//!   RPC protocol.
//! - [`resp`] is the RESP client, and [`redis_library`] connects with the `redis` crate.
//! - [`issuer`] is an identity provider.
//! - [`proxy`] injects network faults, [`disk`] injects disk faults, and [`clock`] sets a wall clock wrong.
//! - [`oracle`] generates load and checks every response against the acknowledged writes. [`linear`] checks
//!   linearizability.
//! - [`seeds`] chooses the seeds of a random test, and [`manual`] checks the manual's generated pages.
//! - [`server`] starts real Redis, memcached and database servers, and [`migration`] copies test data from Redis.

pub mod client;
pub mod clock;
pub mod cluster;
pub mod direct;
pub mod disk;
pub mod events;
pub mod fleet;
pub mod http;
pub mod issuer;
pub mod linear;
pub mod machine;
pub mod manual;
pub mod migration;
pub mod names;
pub mod oracle;
mod preload;
pub mod process;
pub mod proxy;
pub mod redis_library;
pub mod resp;
mod running;
pub mod seeds;
pub mod server;
pub mod status;
pub mod volume;
pub mod wait;
