//! Clients of Redis, through the router's other port: a real client library, and bytes by hand where a library would not send them.

mod blocking;
pub mod client;
mod command_table;
mod connections;
mod data;
pub mod differential;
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

use crate::{harness::wait::PATIENCE, shared};

/// A connection to the first router of the shared cluster, in a database that other tests leave alone.
async fn connection(database: u8) -> MultiplexedConnection {
    connected(shared::calm().redis_addresses()[0], &format!("/{database}")).await
}

/// `rest` follows on the address in the URL.
async fn connected(address: SocketAddr, rest: &str) -> MultiplexedConnection {
    let client = Client::open(format!("redis://{address}{rest}")).expect("a URL");
    // A busy machine takes longer than clients wait by default.
    let config =
        AsyncConnectionConfig::new().set_connection_timeout(Some(PATIENCE)).set_response_timeout(Some(PATIENCE));
    client.get_multiplexed_async_connection_with_config(&config).await.expect("the router takes clients of Redis")
}
