//! A minimal Redis client that renders replies as text and shows when the router closes the connection.

use std::net::SocketAddr;

use ringhold_harness::{
    cluster::Cluster,
    wait::{self, PATIENCE},
};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

use crate::access::{FIRST_KEY, admin, made};

/// The text that stands in for a reply when the connection was closed.
pub const CLOSED: &str = "closed";

pub struct Client(BufReader<TcpStream>);

impl Client {
    pub async fn connect(address: SocketAddr) -> Self {
        Self(BufReader::new(TcpStream::connect(address).await.expect("the router listens")))
    }

    pub async fn logged_in(cluster: &Cluster, credential: &str) -> Self {
        let mut client = Self::connect(cluster.redis_addresses()[0]).await;
        assert_eq!(client.call(&format!("AUTH {credential}")).await, "OK");
        client
    }

    /// Logs in with the bootstrap API key, once the cluster supports every command.
    pub async fn admin(cluster: &Cluster) -> Self {
        wait::until("the newest feature level", async || {
            let mut client = Self::logged_in(cluster, FIRST_KEY).await;
            (client.call("PUBLISH ready now").await == "0").then_some(client)
        })
        .await
    }

    /// Creates an API key and logs in with it.
    pub async fn with_new_key(cluster: &Cluster, key: Value) -> Self {
        Self::logged_in(cluster, &made(&admin(cluster), key).await.1).await
    }

    pub fn port(&self) -> u16 {
        self.0.get_ref().local_addr().expect("it is connected").port()
    }

    /// Sends commands, one per line, in a single write. Arguments are separated by spaces.
    pub async fn send(&mut self, commands: &str) {
        let mut request = String::new();
        for command in commands.lines() {
            request += &format!("*{}\r\n", command.split(' ').count());
            command.split(' ').for_each(|arg| request += &format!("${}\r\n{arg}\r\n", arg.len()));
        }
        // The next read reports a closed connection.
        let _ = self.0.write_all(request.as_bytes()).await;
    }

    /// Closes the sending side of the socket.
    pub async fn half_close(&mut self) {
        self.0.shutdown().await.expect("the socket is open");
    }

    pub async fn call(&mut self, command: &str) -> String {
        self.send(command).await;
        self.reply().await
    }

    /// Sends one command whose arguments may contain spaces and line breaks, and reads its reply.
    pub async fn call_with(&mut self, args: &[&str]) -> String {
        let words: String = args.iter().map(|arg| format!("${}\r\n{arg}\r\n", arg.len())).collect();
        let _ = self.0.write_all(format!("*{}\r\n{words}", args.len()).as_bytes()).await;
        self.reply().await
    }

    /// Sends a pipeline and reads one reply per command.
    pub async fn pipeline(&mut self, commands: &str) -> Vec<String> {
        self.send(commands).await;
        let mut replies = Vec::new();
        for _ in commands.lines() {
            replies.push(self.reply().await);
        }
        replies
    }

    /// Reads the next reply and renders it as `-ERR text`, `nil`, `[one two]` or a plain value.
    pub async fn reply(&mut self) -> String {
        timeout(PATIENCE, self.parse()).await.expect("a reply comes in time").unwrap_or_else(|| CLOSED.to_owned())
    }

    async fn parse(&mut self) -> Option<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await.ok()?;
        let (kind, rest) = line.strip_suffix("\r\n")?.split_at(1);
        Some(match (kind, rest.parse::<usize>()) {
            ("-", _) => format!("-{rest}"),
            ("_", _) | ("$" | "*", Err(_)) => "nil".to_owned(),
            ("$" | "=", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).await.ok()?;
                String::from_utf8_lossy(&bytes[..length]).into_owned()
            }
            ("*" | ">" | "~" | "%", Ok(count)) => {
                let mut items = Vec::new();
                for _ in 0..if kind == "%" { 2 * count } else { count } {
                    items.push(Box::pin(self.parse()).await?);
                }
                format!("[{}]", items.join(" "))
            }
            _ => rest.to_owned(),
        })
    }
}
