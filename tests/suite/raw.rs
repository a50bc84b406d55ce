//! A raw TCP client, for requests that no well-behaved HTTP client would send.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// The timeout for a response, or for the connection to close.
const WAIT: Duration = Duration::from_secs(30);

/// A raw TCP connection to a router.
pub struct Raw {
    stream: TcpStream,
}

impl Raw {
    pub async fn connect(address: SocketAddr) -> Self {
        Self { stream: TcpStream::connect(address).await.expect("the router listens") }
    }

    /// Sends bytes. Returns `false` if the peer has already closed the connection.
    pub async fn try_send(&mut self, bytes: impl AsRef<[u8]>) -> bool {
        self.stream.write_all(bytes.as_ref()).await.is_ok()
    }

    /// Sends bytes and asserts that the connection is open.
    pub async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        assert!(self.try_send(bytes).await, "the connection is open");
    }

    /// Returns everything that arrives until the peer closes the connection.
    pub async fn until_closed(&mut self) -> String {
        let mut all = Vec::new();
        // A reset also ends the connection, and the data received before it is kept.
        let _ = timeout(WAIT, self.stream.read_to_end(&mut all)).await.expect("the connection is closed in time");
        String::from_utf8_lossy(&all).into_owned()
    }

    /// Reads until the text received so far satisfies `done`.
    pub async fn until(&mut self, done: impl Fn(&str) -> bool) -> String {
        let mut all = Vec::new();
        let reading = async {
            while !done(&String::from_utf8_lossy(&all)) {
                if self.stream.read_buf(&mut all).await.unwrap_or(0) == 0 {
                    panic!("the connection was closed after {:?}", String::from_utf8_lossy(&all));
                }
            }
        };
        timeout(WAIT, reading).await.expect("the answer comes in time");
        String::from_utf8_lossy(&all).into_owned()
    }

    /// Sends bytes and reads until `end` has arrived. Returns `None` if the connection closes first.
    pub async fn ask(&mut self, bytes: &str, end: &str) -> Option<String> {
        let mut all = Vec::new();
        let asking = async {
            self.stream.write_all(bytes.as_bytes()).await.ok()?;
            while !String::from_utf8_lossy(&all).contains(end) {
                if self.stream.read_buf(&mut all).await.ok()? == 0 {
                    return None;
                }
            }
            Some(())
        };
        timeout(WAIT, asking).await.expect("the answer comes in time")?;
        Some(String::from_utf8_lossy(&all).into_owned())
    }

    /// Reads once and returns at most `bytes` bytes.
    pub async fn some(&mut self, bytes: usize) -> Vec<u8> {
        let mut part = vec![0; bytes];
        let count = timeout(WAIT, self.stream.read(&mut part)).await.expect("something comes in time");
        part.truncate(count.unwrap_or(0));
        part
    }
}

/// Sends `request` on a new connection and returns everything that arrives until the router closes it.
pub async fn exchange(address: SocketAddr, request: impl AsRef<[u8]>) -> String {
    let mut raw = Raw::connect(address).await;
    raw.try_send(request).await;
    raw.until_closed().await
}

/// Returns the status code of a raw HTTP response.
#[track_caller]
pub fn status(response: &str) -> u16 {
    let status = response.strip_prefix("HTTP/1.1 ").and_then(|rest| rest.get(..3)).and_then(|code| code.parse().ok());
    status.unwrap_or_else(|| panic!("no answer: {response:?}"))
}
