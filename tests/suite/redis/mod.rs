//! Tests the Redis port, with a real client library and, for input that no library would send, with raw bytes.

mod blocking;
pub mod client;
mod command_table;
mod connections;
mod data;
mod differential;
mod isolation;
mod large_keys;
mod loads;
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

use std::net::SocketAddr;

use ::redis::{AsyncConnectionConfig, Client, aio::MultiplexedConnection};
use ringhold_harness::wait::PATIENCE;

use crate::shared;

/// Connects to a database of the shared cluster, through its first router. Tests that use the same database must use
/// different keys.
async fn connection(database: u8) -> MultiplexedConnection {
    connected(shared::calm().redis_addresses()[0], &format!("/{database}")).await
}

/// Connects with the `redis` crate. `rest` is appended to the address in the URL.
async fn connected(address: SocketAddr, rest: &str) -> MultiplexedConnection {
    let client = Client::open(format!("redis://{address}{rest}")).expect("a URL");
    // The library's default timeouts are too short for a busy machine.
    let config =
        AsyncConnectionConfig::new().set_connection_timeout(Some(PATIENCE)).set_response_timeout(Some(PATIENCE));
    client.get_multiplexed_async_connection_with_config(&config).await.expect("the router takes clients of Redis")
}
