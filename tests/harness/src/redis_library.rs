//! Connections through the `redis` crate, for tests that need typed replies or the behaviour of a real client library.

use std::net::SocketAddr;

use redis::{AsyncConnectionConfig, Connection, FromRedisValue, aio::MultiplexedConnection};

use super::wait;

/// Connects to a Redis server or to a router's Redis port.
pub fn connect(address: SocketAddr) -> Connection {
    let client = redis::Client::open(format!("redis://{address}")).expect("a valid URL");
    let connection = client.get_connection_with_timeout(wait::TIMEOUT).expect("it accepts connections");
    connection.set_read_timeout(Some(wait::TIMEOUT)).expect("a timeout can be set");
    connection
}

/// Opens an asynchronous connection to a database, with the tests' timeout. The library's default timeouts are too
/// short for a busy machine.
pub async fn connect_async(address: SocketAddr, database: u8) -> MultiplexedConnection {
    let client = redis::Client::open(format!("redis://{address}/{database}")).expect("a valid URL");
    let timeout = Some(wait::TIMEOUT);
    let config = AsyncConnectionConfig::new().set_connection_timeout(timeout).set_response_timeout(timeout);
    client.get_multiplexed_async_connection_with_config(&config).await.expect("it accepts connections")
}

/// Runs commands that are separated by semicolons, and returns the last reply.
#[track_caller]
pub fn call<T: FromRedisValue>(connection: &mut Connection, commands: &str) -> T {
    let mut reply = redis::Value::Nil;
    for line in commands.split(';') {
        let mut command = redis::Cmd::new();
        command.arg(line.split_whitespace().collect::<Vec<_>>());
        reply = command.query(connection).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    T::from_redis_value(reply).expect("a reply of the expected type")
}
