//! A real `redis-server` on loopback, and a plain client for it and for the Redis port.

use std::{
    net::{SocketAddr, TcpStream},
    process::{Child, Command, Stdio},
};

use redis::{Connection, FromRedisValue};
use tempfile::TempDir;

use super::{process::free_address, wait};

/// A `redis-server` process, which is killed when this value is dropped.
pub struct RedisServer {
    /// The address that the server listens on.
    pub address: SocketAddr,
    /// The server's working folder.
    pub folder: TempDir,
    child: Child,
}

impl RedisServer {
    /// Starts a server and waits until it listens. `options` holds extra arguments, separated by whitespace.
    pub async fn start(options: &str) -> Self {
        let (address, folder) = (free_address(), TempDir::new().expect("a temporary folder"));
        let mut command = Command::new("redis-server");
        command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--save", ""]);
        command.args(options.split_whitespace()).current_dir(folder.path());
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().expect("redis-server starts");
        let mut server = Self { address, folder, child };
        wait::until("Redis to listen", || {
            assert!(matches!(server.child.try_wait(), Ok(None)), "Redis ended at its start");
            std::future::ready(TcpStream::connect(address).ok())
        })
        .await;
        server
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Connects to a Redis server or to a router's Redis port.
pub fn connect(address: SocketAddr) -> Connection {
    let client = redis::Client::open(format!("redis://{address}")).expect("a valid URL");
    let connection = client.get_connection_with_timeout(wait::PATIENCE).expect("it accepts connections");
    connection.set_read_timeout(Some(wait::PATIENCE)).expect("a timeout can be set");
    connection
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
