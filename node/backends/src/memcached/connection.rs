//! A connection to a memcached server, which speaks the meta protocol.
//!
//! The driver needs a CAS token and a result for each item of a batch, in one round trip. No maintained client library
//! offers both.

use std::{io, sync::Arc};

use bytes::Bytes;
use thiserror::Error as ThisError;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::OwnedSemaphorePermit,
};

use crate::{error::Error, version::MinVersion};

/// The oldest version whose meta commands behave as this driver expects.
const MIN_VERSION: MinVersion = MinVersion { server: "memcached", version: [1, 6, 13], setting: "MEMCACHED_URL" };
/// Maximum length of a response line, in bytes.
const LINE_BYTES_MAX: u64 = 4_096;
/// Maximum size of a value in a response, in bytes. It is above the largest value that Ringhold stores.
const VALUE_BYTES_MAX: usize = 256 << 20;

/// A connection to one server. It must be dropped after any error.
#[derive(Debug)]
pub(super) struct Connection {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    /// The commands that the next exchange will send.
    buffer: Vec<u8>,
    /// The server's item size limit, in bytes.
    pub(super) item_max: u64,
    /// The pool's permit, which is held while the connection is in use.
    pub(super) permit: Option<OwnedSemaphorePermit>,
    _count: Arc<()>,
}

#[derive(Debug, ThisError)]
pub(super) enum ConnectError {
    /// The server has reached its connection limit.
    #[error("it has too many open connections; it allows more with `-c`")]
    TooMany,
    #[error("{0}")]
    TooOld(Error),
    #[error("{0}")]
    Io(#[from] io::Error),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Response {
    Done,
    Value {
        value: Bytes,
        cas: u64,
        /// The remaining TTL in seconds. `None` if the item does not expire or the TTL was not requested.
        ttl: Option<u64>,
    },
    Missing,
    NotStored,
    /// The item's CAS token no longer matches.
    Changed,
    Refused(String),
}

impl Connection {
    /// Opens a connection. It holds `count` until it closes, so that the pool can count its open connections.
    pub(super) async fn open(address: &str, count: Arc<()>) -> Result<Self, ConnectError> {
        let stream = ringhold_rpc::names::connect(address, TcpStream::connect).await?;
        stream.set_nodelay(true)?;
        let (reader, mut writer) = stream.into_split();
        let mut reader = BufReader::new(reader);
        let item_max = handshake(&mut reader, &mut writer).await?;
        Ok(Self { reader, writer, buffer: Vec::new(), item_max, permit: None, _count: count })
    }

    /// Queues a command for the next exchange.
    pub(super) fn command(&mut self, command: &str) {
        self.buffer.extend_from_slice(command.as_bytes());
        self.buffer.extend_from_slice(b"\r\n");
    }

    /// Queues a set command with its value for the next exchange.
    pub(super) fn set(&mut self, name: &str, value: &[u8], flags: &str) {
        self.command(&format!("ms {name} {} {flags}", value.len()));
        self.buffer.extend_from_slice(value);
        self.buffer.extend_from_slice(b"\r\n");
    }

    /// Sends the queued commands and reads `count` responses. It writes and reads concurrently, because full socket
    /// buffers could otherwise cause a deadlock.
    pub(super) async fn exchange(&mut self, count: usize) -> Result<Vec<Response>, Error> {
        let buffer = std::mem::take(&mut self.buffer);
        let Self { reader, writer, .. } = self;
        let receive = async {
            let mut responses = Vec::with_capacity(count);
            for _ in 0..count {
                responses.push(read_response(reader).await?);
            }
            Ok(responses)
        };
        let (sent, responses) = tokio::join!(writer.write_all(&buffer), receive);
        sent.and(responses).map_err(silent)
    }
}

/// Checks the server's version and returns its item size limit. Every connection does this, because a restarted server
/// may have other settings.
async fn handshake(reader: &mut BufReader<OwnedReadHalf>, writer: &mut OwnedWriteHalf) -> Result<u64, ConnectError> {
    let sent = writer.write_all(b"version\r\nstats settings\r\n").await;
    let version = line(reader).await?;
    if version.contains("Too many open connections") {
        return Err(ConnectError::TooMany);
    }
    sent?;
    MIN_VERSION.check(version.trim_start_matches("VERSION ")).map_err(ConnectError::TooOld)?;
    let mut item_max = 1 << 20;
    loop {
        let line = line(reader).await?;
        if line == "END" || line.starts_with("ERROR") {
            return Ok(item_max);
        }
        if let Some(number) = line.strip_prefix("STAT item_size_max ").and_then(|text| text.parse().ok()) {
            item_max = number;
        }
    }
}

async fn read_response(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<Response> {
    let line = line(reader).await?;
    let mut words = line.split(' ');
    let response = match words.next().unwrap_or_default() {
        "HD" | "MN" => Response::Done,
        "EN" | "NF" => Response::Missing,
        "NS" => Response::NotStored,
        "EX" => Response::Changed,
        "VA" => {
            let size = words.next().and_then(|size| size.parse().ok()).filter(|size| *size <= VALUE_BYTES_MAX);
            let size: usize = size.ok_or_else(|| protocol_error(&line))?;
            let flags: Vec<&str> = words.collect();
            let flag = |name: char| flags.iter().find_map(|flag| flag.strip_prefix(name)?.parse().ok());
            let (cas, ttl) = (flag('c').unwrap_or(0), flag('t'));
            let mut value = vec![0; size + 2];
            reader.read_exact(&mut value).await?;
            value.truncate(size);
            Response::Value { value: value.into(), cas, ttl }
        }
        "SERVER_ERROR" => Response::Refused(line.clone()),
        // After an unexpected response, the server may be reading the bytes of a value as commands, so the connection
        // must be dropped.
        _ => return Err(protocol_error(&line)),
    };
    Ok(response)
}

async fn line(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<String> {
    let mut line = String::new();
    let count = reader.take(LINE_BYTES_MAX).read_line(&mut line).await?;
    match line.strip_suffix("\r\n") {
        Some(text) => Ok(text.to_owned()),
        None if count == 0 => Err(io::ErrorKind::UnexpectedEof.into()),
        None => Err(protocol_error(&line)),
    }
}

fn protocol_error(line: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it said {line:?}"))
}

fn silent(error: io::Error) -> Error {
    Error::Silent(error.to_string())
}
