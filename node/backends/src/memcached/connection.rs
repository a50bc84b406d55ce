//! A connection to a memcached server, and its meta protocol.
//!
//! No driver that is kept gives each item of a batch its own CAS token and its own result, in one exchange; this needs both.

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

use crate::{error::Error, version::Oldest};

/// Since then the meta commands are as they are used here.
const OLDEST: Oldest = Oldest { server: "memcached", version: [1, 6, 13], setting: "MEMCACHED_URL" };
/// Longest line of the protocol that is read.
const LINE_BYTES_MAX: u64 = 4_096;
/// Largest value that is read: more than values may have here.
const VALUE_BYTES_MAX: usize = 256 << 20;

/// One connection; dropped when anything went wrong on it.
#[derive(Debug)]
pub(super) struct Connection {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    /// What is to be sent.
    buffer: Vec<u8>,
    /// Largest item that the server takes, in bytes.
    pub(super) item_max: u64,
    /// While somebody uses it.
    pub(super) turn: Option<OwnedSemaphorePermit>,
    _count: Arc<()>,
}

#[derive(Debug, ThisError)]
pub(super) enum NotMade {
    /// The server has as many as it allows.
    #[error("it has too many open connections; it allows more with `-c`")]
    TooMany,
    #[error("{0}")]
    TooOld(Error),
    #[error("{0}")]
    Io(#[from] io::Error),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Done,
    Value {
        value: Bytes,
        cas: u64,
        /// Seconds that remain; `None`: it stays, or nobody asked.
        ttl: Option<u64>,
    },
    Missing,
    NotStored,
    /// The item is no longer the one with the CAS token given.
    Changed,
    Refused(String),
}

impl Connection {
    /// `count` is held from now on until the connection ends.
    pub(super) async fn make(address: &str, count: Arc<()>) -> Result<Self, NotMade> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (reader, mut writer) = stream.into_split();
        let mut reader = BufReader::new(reader);
        let item_max = begin(&mut reader, &mut writer).await?;
        Ok(Self { reader, writer, buffer: Vec::new(), item_max, turn: None, _count: count })
    }

    /// Adds a command to what is sent next.
    pub(super) fn command(&mut self, command: &str) {
        self.buffer.extend_from_slice(command.as_bytes());
        self.buffer.extend_from_slice(b"\r\n");
    }

    /// Adds a value to what is sent next.
    pub(super) fn set(&mut self, name: &str, value: &[u8], flags: &str) {
        self.command(&format!("ms {name} {} {flags}", value.len()));
        self.buffer.extend_from_slice(value);
        self.buffer.extend_from_slice(b"\r\n");
    }

    /// Sends what was added and reads so many answers. Both at once: either alone could fill the buffers between.
    pub(super) async fn exchange(&mut self, count: usize) -> Result<Vec<Answer>, Error> {
        let buffer = std::mem::take(&mut self.buffer);
        let Self { reader, writer, .. } = self;
        let receive = async {
            let mut answers = Vec::with_capacity(count);
            for _ in 0..count {
                answers.push(answer(reader).await?);
            }
            Ok(answers)
        };
        let (sent, answers) = tokio::join!(writer.write_all(&buffer), receive);
        sent.and(answers).map_err(silent)
    }
}

/// Asks for the server's version, and for the largest item that it takes: another process at the same place may have others.
async fn begin(reader: &mut BufReader<OwnedReadHalf>, writer: &mut OwnedWriteHalf) -> Result<u64, NotMade> {
    let sent = writer.write_all(b"version\r\nstats settings\r\n").await;
    let version = line(reader).await?;
    if version.contains("Too many open connections") {
        return Err(NotMade::TooMany);
    }
    sent?;
    OLDEST.check(version.trim_start_matches("VERSION ")).map_err(NotMade::TooOld)?;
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

async fn answer(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<Answer> {
    let line = line(reader).await?;
    let mut words = line.split(' ');
    let answer = match words.next().unwrap_or_default() {
        "HD" | "MN" => Answer::Done,
        "EN" | "NF" => Answer::Missing,
        "NS" => Answer::NotStored,
        "EX" => Answer::Changed,
        "VA" => {
            let size = words.next().and_then(|size| size.parse().ok()).filter(|size| *size <= VALUE_BYTES_MAX);
            let size: usize = size.ok_or_else(|| strange(&line))?;
            let flags: Vec<&str> = words.collect();
            let flag = |name: char| flags.iter().find_map(|flag| flag.strip_prefix(name)?.parse().ok());
            let (cas, ttl) = (flag('c').unwrap_or(0), flag('t'));
            let mut value = vec![0; size + 2];
            reader.read_exact(&mut value).await?;
            value.truncate(size);
            Answer::Value { value: value.into(), cas, ttl }
        }
        "SERVER_ERROR" => Answer::Refused(line.clone()),
        // The rest of what was sent may be read as commands now.
        _ => return Err(strange(&line)),
    };
    Ok(answer)
}

async fn line(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<String> {
    let mut line = String::new();
    let count = reader.take(LINE_BYTES_MAX).read_line(&mut line).await?;
    match line.strip_suffix("\r\n") {
        Some(text) => Ok(text.to_owned()),
        None if count == 0 => Err(io::ErrorKind::UnexpectedEof.into()),
        None => Err(strange(&line)),
    }
}

fn strange(line: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it said {line:?}"))
}

fn silent(error: io::Error) -> Error {
    Error::Silent(error.to_string())
}
