//! A minimal HTTP/1.1 client for generating load. It sends one request at a time on one connection and never retries.
//!
//! Common clients silently retry a request when a keep-alive connection turns out to be closed. That would hide
//! failures from tests that count failed requests.

use std::{
    io::{self, ErrorKind},
    net::SocketAddr,
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// The maximum size of a response's status line and headers.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// A connection that has been idle for this long is not reused, because the router eventually closes idle connections.
/// It closes a spare one that a pool has never used after only 10 seconds.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(5);

/// A keep-alive connection to a router.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
    used: Instant,
    is_closing: bool,
}

/// The status and body of an HTTP response.
#[derive(Debug)]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// The response's body.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the body as text, with invalid UTF-8 replaced.
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }
}

impl Connection {
    /// Connects to a router's REST port.
    pub async fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: Vec::with_capacity(4096), used: Instant::now(), is_closing: false })
    }

    /// Returns whether the connection can carry another request.
    pub fn is_usable(&self) -> bool {
        !self.is_closing && self.used.elapsed() < IDLE_MAX
    }

    /// Sends a complete request and reads the response. The connection is unusable after an error, or if this future is
    /// dropped early.
    ///
    /// # Errors
    /// Fails if the connection breaks, in which case the request may or may not have been executed.
    pub async fn call(&mut self, request: &[u8]) -> io::Result<Response> {
        self.is_closing = true;
        self.stream.write_all(request).await?;
        self.buffer.clear();
        let head = self.read_head().await?;
        let (status, length, closes) = parse_head(&self.buffer[..head])?;
        while self.buffer.len() < head + length {
            self.read_more().await?;
        }
        let body = self.buffer[head..head + length].to_vec();
        (self.used, self.is_closing) = (Instant::now(), closes);
        Ok(Response { status, body })
    }

    /// Reads until the buffer holds the status line and all headers, and returns their length.
    async fn read_head(&mut self) -> io::Result<usize> {
        loop {
            if let Some(at) = find(&self.buffer, b"\r\n\r\n") {
                return Ok(at + 4);
            }
            if self.buffer.len() > HEAD_BYTES_MAX {
                return Err(invalid("a head without an end"));
            }
            self.read_more().await?;
        }
    }

    async fn read_more(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// Returns the status, the body's length, and whether the server closes the connection after this response.
fn parse_head(head: &[u8]) -> io::Result<(u16, usize, bool)> {
    let text = std::str::from_utf8(head).map_err(|_| invalid("a head that is no text"))?;
    let mut lines = text.split("\r\n");
    let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok());
    let (mut length, mut closes) = (None, false);
    for line in lines {
        let Some((name, value)) = line.split_once(':') else { continue };
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().ok();
        } else if name.eq_ignore_ascii_case("connection") {
            closes = value.trim().eq_ignore_ascii_case("close");
        }
    }
    match (status, length) {
        (Some(status), Some(length)) => Ok((status, length, closes)),
        _ => Err(invalid("an answer without status or length")),
    }
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

fn find(text: &[u8], what: &[u8]) -> Option<usize> {
    text.windows(what.len()).position(|window| window == what)
}

/// Encodes a request without a body.
pub fn bare(method: &str, path: &str) -> Vec<u8> {
    format!("{method} {path} HTTP/1.1\r\nHost: ringhold\r\nContent-Length: 0\r\n\r\n").into_bytes()
}

/// Encodes a request with a JSON body.
pub fn json(method: &str, path: &str, body: &str) -> Vec<u8> {
    let head = format!("{method} {path} HTTP/1.1\r\nHost: ringhold\r\nContent-Type: application/json\r\n");
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
}
