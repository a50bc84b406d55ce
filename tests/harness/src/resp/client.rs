//! RESP connections to a router or a Redis server. Errors while sending are ignored, because the next read reports the
//! closed connection.

use std::{
    io::{self, ErrorKind, Read, Write},
    net::{self, SocketAddr},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::{
    Value,
    frames::{Frames, encode},
};
use crate::wait::TIMEOUT;

/// The size of one read. It is small, so that a client that stops reading also stops draining its socket.
const READ_BYTES: usize = 8 * 1024;

/// An asynchronous connection that returns replies as [plain text](Value::text).
#[derive(Debug)]
pub struct Client {
    stream: TcpStream,
    frames: Frames,
}

impl Client {
    /// Connects, and panics if nothing listens at `address`.
    pub async fn connect(address: SocketAddr) -> Self {
        Self::try_connect(address).await.expect("the server listens")
    }

    /// Connects, and returns an error if nothing listens at `address`.
    pub async fn try_connect(address: SocketAddr) -> io::Result<Self> {
        Ok(Self { stream: TcpStream::connect(address).await?, frames: Frames::default() })
    }

    /// Returns the connection's local port.
    pub fn port(&self) -> u16 {
        self.stream.local_addr().expect("it is connected").port()
    }

    /// Sends bytes unchanged, such as an inline command.
    pub async fn send_bytes(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes).await;
    }

    /// Sends commands, one per line, in a single write. Arguments are separated by spaces.
    pub async fn send(&mut self, commands: &str) {
        let frames: Vec<_> = commands.lines().map(|line| encode(&line.split(' ').collect::<Vec<_>>())).collect();
        self.send_bytes(&frames.concat()).await;
    }

    /// Closes the sending side of the socket.
    pub async fn half_close(&mut self) {
        self.stream.shutdown().await.expect("the socket is open");
    }

    /// Sends one command and reads its reply.
    pub async fn call(&mut self, command: &str) -> String {
        self.send(command).await;
        self.reply().await
    }

    /// Sends one command whose arguments may contain spaces and line breaks, and reads its reply.
    pub async fn call_with(&mut self, args: &[&str]) -> String {
        self.send_bytes(&encode(args)).await;
        self.reply().await
    }

    /// Runs `EVAL`. `rest` is the number of keys, the keys and the arguments, separated by spaces.
    pub async fn eval(&mut self, script: &str, rest: &str) -> String {
        self.call_with(&["EVAL", script].into_iter().chain(rest.split(' ')).collect::<Vec<_>>()).await
    }

    /// Runs `SCRIPT LOAD` and returns its reply, which is the script's hash.
    pub async fn load(&mut self, script: &str) -> String {
        self.call_with(&["SCRIPT", "LOAD", script]).await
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

    /// Reads the next reply, or returns [`CLOSED`](super::CLOSED). Panics if the reply is malformed or late.
    pub async fn reply(&mut self) -> String {
        self.exact_reply().await.text()
    }

    /// Sends a pipeline of commands, each a list of words, and returns their exact replies.
    pub async fn exact_pipeline(&mut self, commands: &[Vec<Vec<u8>>]) -> Vec<Value> {
        self.send_bytes(&commands.iter().flat_map(|words| encode(words)).collect::<Vec<_>>()).await;
        let mut replies = Vec::new();
        for _ in commands {
            replies.push(self.exact_reply().await);
        }
        replies
    }

    async fn exact_reply(&mut self) -> Value {
        let frame = timeout(TIMEOUT, self.read_frame()).await.expect("a reply comes in time");
        frame.map_or(Value::Closed, |frame| Value::parse(&mut &frame[..]))
    }

    /// Reads the bytes of the next reply, without a timeout. Returns `None` if the connection is closed or broken.
    pub async fn read_frame(&mut self) -> Option<Vec<u8>> {
        loop {
            if let Some(frame) = self.frames.pop() {
                return Some(frame);
            }
            // The buffer is on the heap, because an array would enlarge every test's future.
            let mut chunk = vec![0; READ_BYTES];
            let count = self.stream.read(&mut chunk).await.ok().filter(|count| *count > 0)?;
            self.frames.push(&chunk[..count]);
        }
    }
}

/// A blocking connection that returns replies as exact [`Value`]s.
#[derive(Debug)]
pub struct BlockingClient {
    stream: net::TcpStream,
    frames: Frames,
}

impl From<net::TcpStream> for BlockingClient {
    fn from(stream: net::TcpStream) -> Self {
        Self { stream, frames: Frames::default() }
    }
}

impl BlockingClient {
    /// Connects with the tests' timeout for reads, and panics if nothing listens at `address`.
    pub fn connect(address: SocketAddr) -> Self {
        let stream = net::TcpStream::connect(address).expect("the server listens");
        stream.set_nodelay(true).expect("a TCP socket");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout above zero");
        stream.into()
    }

    /// Sends bytes unchanged.
    pub fn send_bytes(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Sends commands, each a list of words, in a single write.
    pub fn send(&mut self, commands: &[impl AsRef<[Vec<u8>]>]) {
        self.send_bytes(&commands.iter().map(|words| encode(words.as_ref())).collect::<Vec<_>>().concat());
    }

    /// Sends one command and reads its reply.
    pub fn call(&mut self, command: impl AsRef<[Vec<u8>]>) -> Value {
        self.send(&[command]);
        self.read()
    }

    /// Sends a pipeline and reads one reply per command.
    pub fn pipeline(&mut self, commands: &[impl AsRef<[Vec<u8>]>]) -> Vec<Value> {
        self.send(commands);
        commands.iter().map(|_| self.read()).collect()
    }

    /// Reads the next reply. Panics if it is malformed or stops halfway.
    pub fn read(&mut self) -> Value {
        let error = match self.read_frame() {
            Ok(frame) => return Value::parse(&mut &frame[..]),
            Err(error) => error,
        };
        assert!(self.frames.is_empty(), "a reply is incomplete: {error}");
        match error.kind() {
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => Value::Closed,
            ErrorKind::WouldBlock => Value::Late,
            _ => panic!("the connection cannot be read: {error}"),
        }
    }

    /// Reads the bytes of the next frame. Fails if the connection is closed, is broken or times out.
    pub fn read_frame(&mut self) -> io::Result<Vec<u8>> {
        let mut chunk = [0; READ_BYTES];
        loop {
            if let Some(frame) = self.frames.pop() {
                return Ok(frame);
            }
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.frames.push(&chunk[..count]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}
