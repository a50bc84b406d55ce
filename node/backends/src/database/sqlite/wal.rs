//! Notices a write-ahead log that has lost committed transactions. SQLite takes a damaged frame for the end of an interrupted
//! write, and silently opens the database as it was before.
//!
//! SQLite syncs each commit before it publishes it in the log's index (`-shm`) and before it appends another frame. Either
//! therefore proves that the commit was on the disk, and a power cut cannot fake that. The formats are those of
//! <https://www.sqlite.org/fileformat2.html#walformat> and <https://www.sqlite.org/walformat.html>.

use std::{
    fs::File,
    io::{self, BufReader, Read},
    path::Path,
};

use crate::database::sqlite_paths::with_suffix;

const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
/// The log's first word. Its lowest bit is set if the checksums read big-endian words.
const MAGIC: u32 = 0x377f_0682;
/// The size of each of the two copies of the index's header.
const INDEX_HEADER_BYTES: usize = 48;

type Checksum = [u32; 2];
/// The random bytes that tell the log's current frames from the remains of earlier ones.
type Salt = [u8; 8];

/// The contents of a write-ahead log, as SQLite would recover them. Frames are counted from 1.
#[derive(Default)]
struct Log {
    /// `None` if the log is missing or empty.
    salt: Option<Salt>,
    /// The last commit before the first invalid frame.
    recovered: u32,
    /// The last commit that another frame continues.
    proven: u32,
}

/// Returns whether SQLite would forget a committed transaction when it opens `database`. Blocking.
///
/// It must be called before that, because opening destroys the evidence.
pub(super) fn has_lost_commits(database: &Path) -> io::Result<bool> {
    let log = match File::open(with_suffix(database, "-wal")) {
        Ok(file) if file.metadata()?.len() > HEADER_BYTES as u64 => read_log(BufReader::new(file))?,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => Some(Log::default()),
    };
    // The header is synced before the first frame is written.
    let Some(log) = log else { return Ok(true) };
    Ok(log.recovered < log.proven.max(published(database, &log).unwrap_or(0)))
}

/// Returns `None` if the header is invalid.
fn read_log(mut file: impl Read) -> io::Result<Option<Log>> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact(&mut header)?;
    let word_of = if word(&header, 0) == MAGIC { u32::from_le_bytes } else { u32::from_be_bytes };
    let mut previous = [word(&header, 24), word(&header, 28)];
    if word(&header, 0) & !1 != MAGIC || checksum([0; 2], &header[..24], word_of) != previous {
        return Ok(None);
    }
    let mut log = Log { salt: header[16..].first_chunk().copied(), ..Log::default() };
    let mut frame = vec![0; FRAME_HEADER_BYTES + word(&header, 8) as usize];
    let (mut is_unbroken, mut follows_commit) = (true, false);
    for number in 1.. {
        match file.read_exact(&mut frame) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
            read => read?,
        }
        let (stored, is_commit) = ([word(&frame, 16), word(&frame, 20)], word(&frame, 4) != 0);
        let sum = || checksum(checksum(previous, &frame[..8], word_of), &frame[FRAME_HEADER_BYTES..], word_of);
        let is_valid = frame[8..16] == header[16..24] && sum() == stored;
        is_unbroken &= is_valid;
        if is_unbroken && is_commit {
            log.recovered = number;
        }
        if is_valid && follows_commit {
            log.proven = number - 1;
        }
        (previous, follows_commit) = (stored, is_commit);
    }
    Ok(Some(log))
}

/// Returns the last commit that the index knows in `log`. The index is never synced, so it may be older than the log.
fn published(database: &Path, log: &Log) -> Option<u32> {
    let mut index = [0; 2 * INDEX_HEADER_BYTES + 4];
    File::open(with_suffix(database, "-shm")).ok()?.read_exact(&mut index).ok()?;
    let native = |at| u32::from_ne_bytes(word(&index, at).to_be_bytes());
    let (last, checkpointed) = (native(16), native(2 * INDEX_HEADER_BYTES));
    let is_valid = checksum([0; 2], &index[..40], u32::from_ne_bytes) == [native(40), native(44)];
    let is_needed = log.salt.map_or(checkpointed < last, |salt| index[32..40] == salt);
    (is_valid && is_needed).then_some(last)
}

fn checksum(start: Checksum, bytes: &[u8], word_of: fn([u8; 4]) -> u32) -> Checksum {
    bytes.as_chunks::<4>().0.as_chunks::<2>().0.iter().fold(start, |[first, second], [one, other]| {
        let first = first.wrapping_add(word_of(*one)).wrapping_add(second);
        [first, second.wrapping_add(word_of(*other)).wrapping_add(first)]
    })
}

fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}
