//! Reads a backup block by block, and verifies each block's checksum before returning its data.

use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail, ensure};
use ring::aead::{Aad, NONCE_LEN, Nonce};
use ringhold_model::{cluster::ClusterState, text::is_compressed};

use super::{
    Checksum, DataKey, END, HEAD_BYTES, HEADER, Header, ITEMS, MAGIC, OMISSIONS, Omission, PAYLOAD_BYTES_MAX, STATE,
    Space, SpaceSize, VERSION, VERSION_WITH_OMISSIONS, associated_data, checksum, first_line,
};
use crate::commands::export_folder::Summary;

/// An upper bound on the length of the file's first line, in bytes.
const FIRST_LINE_BYTES_MAX: u64 = 32;

/// An open backup.
pub(in super::super) struct Reader {
    file: File,
    path: PathBuf,
    /// Whether the first line announces omissions.
    pub(in super::super) has_omissions: bool,
    pub(in super::super) size: u64,
    pub(in super::super) offset: u64,
    previous: Checksum,
    /// The offset of the state block and the checksum before it, for rewinding.
    start: (u64, Checksum),
    /// The data key. It must be set before any block after the header of an encrypted backup is read.
    pub(in super::super) key: Option<DataKey>,
}

/// One of the blocks that follow the state block.
pub(in super::super) enum Part {
    /// The items of one space, as NDJSON export lines.
    Items(Space, Vec<u8>),
    Omissions(Vec<Omission>),
    End(Vec<SpaceSize>),
}

impl Reader {
    /// Opens a backup and reads its header.
    pub(in super::super) fn open(path: &Path) -> anyhow::Result<(Self, Header)> {
        let unreadable = || format!("{} cannot be read", path.display());
        let is_file = fs::metadata(path).with_context(unreadable)?.is_file();
        ensure!(is_file, "{} is not a regular file; a backup is read twice, so it cannot be a pipe", path.display());
        let file = File::open(path).with_context(unreadable)?;
        let size = file.metadata().with_context(unreadable)?.len();
        let mut first = Vec::new();
        (&file).take(FIRST_LINE_BYTES_MAX).read_to_end(&mut first).with_context(unreadable)?;
        let version = version(&first).map_err(|problem| anyhow!("{} {problem}", path.display()))?;
        let (line, has_omissions) = (first_line(VERSION), version == VERSION_WITH_OMISSIONS);
        let start = (line.len() as u64, checksum(&[line.as_bytes()]));
        let mut reader =
            Self { file, path: path.to_owned(), has_omissions, size, offset: 0, previous: start.1, start, key: None };
        reader.rewind()?;
        let (kind, payload) = reader.block()?;
        let header = serde_json::from_slice(&payload).ok().filter(|_| kind == HEADER);
        let header = header.ok_or_else(|| reader.damaged("it has no header"))?;
        reader.start = (reader.offset, reader.previous);
        Ok((reader, header))
    }

    /// Rewinds and reads the cluster state. [`Reader::next`] then returns the first block of items.
    pub(in super::super) fn state(&mut self) -> anyhow::Result<ClusterState> {
        self.rewind()?;
        match self.unpacked()? {
            (STATE, saved) => ClusterState::from_saved(&saved).with_context(|| self.unreadable()),
            _ => Err(self.damaged("it has no configuration")),
        }
    }

    pub(in super::super) fn next(&mut self) -> anyhow::Result<Part> {
        let (kind, mut payload) = self.unpacked()?;
        let part = match kind {
            ITEMS => payload.iter().position(|byte| *byte == b'\n').and_then(|end| {
                let space = serde_json::from_slice(&payload[..end]).ok()?;
                payload.drain(..=end);
                Some(Part::Items(space, payload))
            }),
            OMISSIONS => serde_json::from_slice(&payload).ok().map(Part::Omissions),
            END if self.offset < self.size => return Err(self.damaged("other bytes follow its end")),
            END => serde_json::from_slice(&payload).ok().map(Part::End),
            _ => None,
        };
        part.ok_or_else(|| self.damaged("a block has an unknown form"))
    }

    pub(in super::super) fn damaged(&self, how: &str) -> anyhow::Error {
        anyhow!("{} is damaged: {how} (near byte {} of {})", self.path.display(), self.offset, self.size)
    }

    fn rewind(&mut self) -> anyhow::Result<()> {
        (self.offset, self.previous) = self.start;
        self.file.seek(SeekFrom::Start(self.offset)).map(drop).with_context(|| self.unreadable())
    }

    fn unpacked(&mut self) -> anyhow::Result<(u8, Vec<u8>)> {
        let previous = self.previous;
        let (kind, mut payload) = self.block()?;
        let compressed = match &self.key {
            None => &payload[..],
            Some(DataKey(key)) => payload
                .split_last_chunk_mut::<NONCE_LEN>()
                .and_then(|(cipher, nonce)| {
                    let bound_to = Aad::from(associated_data(&previous, kind));
                    key.open_in_place(Nonce::assume_unique_for_key(*nonce), bound_to, cipher).ok()
                })
                .ok_or_else(|| self.damaged("a block cannot be decrypted"))?,
        };
        let plain = compressed
            .split_first_chunk()
            .map(|(length, block)| (u32::from_le_bytes(*length) as usize, block))
            .filter(|(length, _)| *length <= PAYLOAD_BYTES_MAX)
            .and_then(|(length, block)| lz4_flex::block::decompress(block, length).ok());
        Ok((kind, plain.ok_or_else(|| self.damaged("a block cannot be decompressed"))?))
    }

    fn block(&mut self) -> anyhow::Result<(u8, Vec<u8>)> {
        let head = self.bytes(HEAD_BYTES)?;
        let number = |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        // Check the length against its inverted copy now, because the payload must be allocated before the checksum can
        // be verified.
        if number(1) != !number(5) || number(1) as usize > PAYLOAD_BYTES_MAX {
            return Err(self.damaged("the length of a block is wrong"));
        }
        let payload = self.bytes(number(1) as usize)?;
        self.previous = checksum(&[&self.previous, &head, &payload]);
        if self.bytes(self.previous.len())? != self.previous {
            return Err(self.damaged("a checksum is wrong"));
        }
        Ok((head[0], payload))
    }

    fn bytes(&mut self, count: usize) -> anyhow::Result<Vec<u8>> {
        if self.offset + count as u64 > self.size {
            bail!("{} is cut short: it ends after {} bytes, before its last block", self.path.display(), self.size);
        }
        let mut bytes = vec![0; count];
        self.file.read_exact(&mut bytes).with_context(|| self.unreadable())?;
        self.offset += count as u64;
        Ok(bytes)
    }

    fn unreadable(&self) -> String {
        format!("{} cannot be read", self.path.display())
    }
}

/// Reads a whole backup and summarises it, or returns `None` if it is damaged or cannot be read. This needs no data key,
/// because block kinds and checksums are not encrypted.
pub(in super::super) fn summary(path: &Path) -> Option<Summary> {
    let (mut reader, _) = Reader::open(path).ok()?;
    let mut summary = Summary { has_items: false, is_complete: true };
    loop {
        match reader.block().ok()?.0 {
            ITEMS => summary.has_items = true,
            OMISSIONS => summary.is_complete = false,
            END => return (summary.is_complete != reader.has_omissions).then_some(summary),
            _ => {}
        }
    }
}

/// Returns whether a backup holds items, without reading beyond the first of them. Returns `None` if it is damaged
/// before that point, or cannot be read.
pub(in super::super) fn has_items(path: &Path) -> Option<bool> {
    let (mut reader, _) = Reader::open(path).ok()?;
    loop {
        match reader.block().ok()?.0 {
            ITEMS => return Some(true),
            END => return Some(false),
            _ => {}
        }
    }
}

/// Returns the format version of a supported backup, and otherwise a description of what the file seems to be.
fn version(first: &[u8]) -> Result<u32, String> {
    let line = first.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
    let version = str::from_utf8(line).ok().and_then(|line| line.strip_prefix(MAGIC)?.strip_suffix('\n'));
    Err(match version.and_then(|version| version.parse::<u32>().ok()) {
        Some(version @ (VERSION | VERSION_WITH_OMISSIONS)) => return Ok(version),
        Some(other) if other > VERSION_WITH_OMISSIONS => {
            format!(
                "has backup format {other}, and this release reads up to {VERSION_WITH_OMISSIONS}; restore it with a newer one"
            )
        }
        _ if first.is_empty() => "is empty".to_owned(),
        _ if format!("{MAGIC}{VERSION}").as_bytes().starts_with(first) => "is cut short".to_owned(),
        _ if is_compressed(first) => "is compressed; unpack it first".to_owned(),
        _ if first.starts_with(b"REDIS") => "is a Redis snapshot; `ringhold migrate` copies a running Redis".to_owned(),
        _ if first.trim_ascii_start().starts_with(b"{") => {
            "is JSON, not a backup. Load an export with `ringhold import`, and the \
            file of `ringhold cluster backup` with `ringhold cluster restore`"
                .to_owned()
        }
        _ => "was not written by `ringhold backup`, or its first line is damaged".to_owned(),
    })
}
