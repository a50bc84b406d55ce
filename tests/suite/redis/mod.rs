//! Tests the Redis port, with a real client library and, for input that no library would send, with raw bytes.

mod blocking;
mod command_table;
mod connections;
mod data;
mod differential;
mod eviction_policy;
mod field_ttls;
mod isolation;
mod large_keys;
mod loads;
pub mod login;
mod logins;
mod long_pipelines;
mod messages;
mod neighbours;
mod new_namespaces;
mod notifications;
mod oversized;
mod pipelines;
mod rate_limits;
mod removals;
mod rest_transactions;
mod revocation;
mod scripts;
mod server_commands;
mod tracking;
mod transactions;

use ::redis::aio::MultiplexedConnection;
use ringhold_harness::redis_library::connect_async;

use crate::shared;

/// Connects to a database of the shared cluster, through its first router. Tests that use the same database must use
/// different keys.
async fn connection(database: u8) -> MultiplexedConnection {
    connect_async(shared::calm().redis_addresses()[0], database).await
}
