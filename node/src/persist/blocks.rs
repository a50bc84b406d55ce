//! The framing of the file of saved ranges: a stream of messages, cut into blocks that are verified one by one.
//!
//! ```text
//! file    = "ringhold ranges 1\n"  block*
//! block   = is encrypted 1 | length 4 | checksum 8 | payload
//! message = length 4 | postcard
//! ```
//!
//! Numbers are little-endian. Each checksum is seeded with the previous one, so a changed, missing or moved block is
//! detected. If the node has an encryption key, every payload is encrypted with it.

use std::io::{self, Read, Write};

use ringhold_engine::seal::{AssociatedData, Sealer, Unsealable, Wants};
use ringhold_model::wire::encode_onto;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const MAGIC: &[u8] = b"ringhold ranges ";
const FIRST_LINE: &[u8] = b"ringhold ranges 1\n";
/// The size of a block's plain payload. Only the last block is shorter.
const BLOCK_BYTES: usize = 64 << 10;
const HEAD_BYTES: usize = 13;

/// The reason why a file cannot be read to its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// The rest of the file is useless. The text completes the sentence "the file …".
    #[error("it {0}")]
    Damaged(&'static str),
    #[error("it was encrypted with a key that this node does not have; add that key to CACHE_ENCRYPTION_KEY")]
    UnknownKey,
    #[error("it was written by a newer release; start that release")]
    NewerFormat,
    #[error("{0}")]
    Io(io::Error),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof { Self::Damaged("is cut short") } else { Self::Io(error) }
    }
}

pub(super) struct Writer<'a, W> {
    file: W,
    sealer: &'a Sealer,
    previous: u64,
    /// The bytes that do not fill a block yet.
    buffer: Vec<u8>,
}

impl<'a, W: Write> Writer<'a, W> {
    pub(super) fn new(mut file: W, sealer: &'a Sealer) -> io::Result<Self> {
        file.write_all(FIRST_LINE)?;
        Ok(Self { file, sealer, previous: 0, buffer: Vec::new() })
    }

    pub(super) fn write(&mut self, message: &impl Serialize) -> io::Result<()> {
        let start = self.buffer.len();
        self.buffer.extend([0; 4]);
        encode_onto(message, &mut self.buffer).map_err(io::Error::other)?;
        let length = u32::try_from(self.buffer.len() - start - 4).map_err(io::Error::other)?;
        self.buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        match self.buffer.len() / BLOCK_BYTES {
            0 => Ok(()),
            blocks => self.write_blocks(blocks * BLOCK_BYTES),
        }
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write_blocks(self.buffer.len())?;
        Ok(self.file)
    }

    /// Writes the first `bytes` of the buffer, and removes them from it.
    fn write_blocks(&mut self, bytes: usize) -> io::Result<()> {
        let wants = Wants { compression: false, encryption: self.sealer.has_key() };
        for plain in self.buffer[..bytes].chunks(BLOCK_BYTES) {
            let position = AssociatedData::SavedBlock { previous: self.previous };
            let payload = self.sealer.seal(plain, wants, position).map_err(io::Error::other)?;
            self.previous = checksum(self.previous, wants.encryption, &payload);
            let length = (payload.len() as u32).to_le_bytes();
            self.file
                .write_all(&[&[u8::from(wants.encryption)][..], &length, &self.previous.to_le_bytes()].concat())?;
            self.file.write_all(&payload)?;
        }
        self.buffer.drain(..bytes);
        Ok(())
    }
}

pub(super) struct Reader<'a, R> {
    file: R,
    sealer: &'a Sealer,
    previous: u64,
    /// Verified bytes, of which those before `at` have been returned.
    buffer: Vec<u8>,
    at: usize,
}

impl<'a, R: Read> Reader<'a, R> {
    pub(super) fn new(mut file: R, sealer: &'a Sealer) -> Result<Self, ReadError> {
        let mut line = [0; FIRST_LINE.len()];
        file.read_exact(&mut line)?;
        match line.strip_prefix(MAGIC) {
            _ if line == FIRST_LINE => Ok(Self { file, sealer, previous: 0, buffer: Vec::new(), at: 0 }),
            Some([b'2'..=b'9', b'\n']) => Err(ReadError::NewerFormat),
            _ => Err(ReadError::Damaged("has a damaged first line")),
        }
    }

    pub(super) fn next_message(&mut self) -> Result<&[u8], ReadError> {
        let mut length = [0; 4];
        length.copy_from_slice(self.take(4)?);
        self.take(u32::from_le_bytes(length) as usize)
    }

    fn take(&mut self, bytes: usize) -> Result<&[u8], ReadError> {
        while self.buffer.len() - self.at < bytes {
            self.buffer.drain(..std::mem::take(&mut self.at));
            self.read_block()?;
        }
        self.at += bytes;
        Ok(&self.buffer[self.at - bytes..self.at])
    }

    fn read_block(&mut self) -> Result<(), ReadError> {
        const DAMAGED: ReadError = ReadError::Damaged("has a damaged block");
        let mut head = [0; HEAD_BYTES];
        self.file.read_exact(&mut head)?;
        let [flag @ (0 | 1), a, b, c, d, sum @ ..] = head else { return Err(DAMAGED) };
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if length > 2 * BLOCK_BYTES {
            return Err(DAMAGED);
        }
        let mut payload = vec![0; length];
        self.file.read_exact(&mut payload)?;
        let position = AssociatedData::SavedBlock { previous: self.previous };
        self.previous = checksum(self.previous, flag == 1, &payload);
        if self.previous.to_le_bytes() != sum {
            return Err(DAMAGED);
        }
        if flag == 1 {
            let unreadable = |why| if why == Unsealable::UnknownKey { ReadError::UnknownKey } else { DAMAGED };
            payload = self.sealer.open(&payload, position).map_err(unreadable)?;
        }
        self.buffer.extend_from_slice(&payload);
        Ok(())
    }
}

fn checksum(previous: u64, is_encrypted: bool, payload: &[u8]) -> u64 {
    xxh3_64_with_seed(payload, previous ^ u64::from(is_encrypted))
}

#[cfg(test)]
mod tests {
    use ringhold_engine::seal::{Keys, Settings};
    use ringhold_model::wire::decode;

    use super::*;

    fn sealer(key: &str) -> Sealer {
        Sealer::new(&Settings { keys: Keys::parse(&key.repeat(64)).unwrap(), ..Settings::default() }).unwrap()
    }

    /// Returns messages that are shorter and longer than a block.
    fn messages() -> Vec<String> {
        [1, 3, 30_000, 2, 9_000, 1].map(|words| "secret".repeat(words)).into()
    }

    fn written(sealer: &Sealer) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new(), sealer).unwrap();
        messages().iter().for_each(|message| writer.write(message).unwrap());
        writer.finish().unwrap()
    }

    /// Reads up to the expected number of messages, and returns them with the error that ended the reading.
    fn read(file: &[u8], sealer: &Sealer) -> (Vec<String>, Option<ReadError>) {
        let mut found = Vec::new();
        let ended = Reader::new(file, sealer).and_then(|mut reader| {
            messages().iter().try_for_each(|_| reader.next_message().map(|bytes| found.push(decode(bytes).unwrap())))
        });
        (found, ended.err())
    }

    #[test]
    fn a_cut_or_changed_file_yields_only_the_messages_before_the_damage() {
        for sealer in [Sealer::default(), sealer("1")] {
            let file = written(&sealer);
            assert!(matches!(read(&file, &sealer), (all, None) if all == messages()));
            let mut lengths = Vec::new();
            for at in (0..40).chain((40..file.len()).step_by(20_011)).chain([file.len() - 1]) {
                let mut changed = file.clone();
                changed[at] ^= 1;
                for damaged in [&file[..at], &changed] {
                    let (found, error) = read(damaged, &sealer);
                    assert!(messages().starts_with(&found) && matches!(error, Some(ReadError::Damaged(_))), "{at}");
                    lengths.push(found.len());
                }
            }
            assert_eq!(lengths.iter().max(), Some(&4));
        }
    }

    #[test]
    fn an_encrypted_file_shows_nothing_and_needs_its_key() {
        let file = written(&sealer("1"));
        assert!(!file.windows(6).any(|bytes| bytes == b"secret"));
        for other in [Sealer::default(), sealer("2")] {
            assert!(matches!(read(&file, &other).1, Some(ReadError::UnknownKey)));
        }
        assert!(matches!(read(b"ringhold ranges 2\n", &sealer("1")).1, Some(ReadError::NewerFormat)));
    }
}
