//! Reads a file or standard input, either whole or as a stream in constant memory.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Read},
    path::Path,
    thread,
};

use anyhow::Context;
use futures_util::{Stream, stream};
use ringhold_model::text;
use tokio::sync::mpsc;

use crate::failure::Failure;

/// The size of one chunk in bytes: small enough to buffer for a slow receiver, and large enough to keep up with a fast
/// one.
const CHUNK_BYTES: usize = 64 * 1024;
/// The maximum number of queued chunks. A full queue blocks the reading thread.
const QUEUED_CHUNKS_MAX: usize = 4;

pub(super) struct Source {
    reader: Box<dyn Read + Send>,
    pub(super) size: Option<u64>,
}

impl Source {
    /// Opens a file, or standard input for `-`.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        if path.as_os_str() == "-" {
            return Ok(Self { reader: Box::new(io::stdin()), size: None });
        }
        let file = File::open(path).with_context(|| format!("{} cannot be read", path.display()))?;
        let size = file.metadata().ok().filter(std::fs::Metadata::is_file).map(|metadata| metadata.len());
        Ok(Self { reader: Box::new(file), size })
    }

    /// Wraps a reader of unknown size.
    pub(super) fn of_stream(reader: impl Read + Send + 'static) -> Self {
        Self { reader: Box::new(reader), size: None }
    }

    /// Returns a reader that yields `first` and then the rest of the source.
    pub(super) fn into_reader(self, first: Vec<u8>) -> impl Read + Send {
        io::Cursor::new(first).chain(self.reader)
    }

    /// Reads the first chunk, which is short only if the source ends there.
    pub(super) fn first_chunk(&mut self) -> io::Result<Vec<u8>> {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        self.reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
        Ok(chunk)
    }

    /// Returns a stream that yields `first` and then the rest of the source. A dedicated thread reads until the source
    /// ends or the stream is dropped.
    pub(super) fn into_stream(
        self,
        first: Vec<u8>,
    ) -> io::Result<impl Stream<Item = io::Result<Vec<u8>>> + Send + 'static> {
        let (sender, receiver) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let mut reader = self.reader;
        thread::Builder::new().name("read".to_owned()).spawn(move || {
            let mut chunk = Ok(first);
            // Stop at the end of the input, at an error, or when the stream has been dropped.
            while chunk.as_ref().is_ok_and(|bytes| !bytes.is_empty()) {
                if sender.blocking_send(chunk).is_err() {
                    return;
                }
                chunk = read_chunk(&mut reader);
            }
            if chunk.is_err() {
                let _ = sender.blocking_send(chunk);
            }
        })?;
        Ok(stream::unfold(receiver, |mut receiver| async { receiver.recv().await.map(|chunk| (chunk, receiver)) }))
    }
}

fn read_chunk(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match reader.read(&mut chunk) {
            Ok(count) => {
                chunk.truncate(count);
                return Ok(chunk);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// The remedy for a value that is not text.
pub(super) const AS_BINARY: &str = "store binary data with `set --raw`, or as base64 with --type binary";

/// Reads a whole file, or as much of it as shows that it is longer than `bytes_max`.
pub(super) fn read_bytes(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Failure> {
    let (mut reader, mut bytes) = (Source::open(path)?.reader.take(bytes_max + 1), Vec::new());
    reader.read_to_end(&mut bytes).with_context(|| format!("{} cannot be read", path.display()))?;
    Ok(bytes)
}

/// Reads a whole text. `remedy` ends the error message if it is not text.
pub(super) fn read_text(path: &Path, remedy: &str) -> Result<String, Failure> {
    let mut source = Source::open(path)?;
    let mut bytes = Vec::new();
    source.reader.read_to_end(&mut bytes).with_context(|| format!("{} cannot be read", path.display()))?;
    let text = text::decode(&bytes).map_err(|error| {
        let shown = path.display();
        Failure::failed(format!("{shown}: {error}; {remedy}"))
    });
    text.map(Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;

    use super::*;

    #[tokio::test]
    async fn a_stream_gives_every_byte_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("big");
        let bytes: Vec<u8> = (0..CHUNK_BYTES * 9 + 5).map(|at| (at % 251) as u8).collect();
        std::fs::write(&path, &bytes).unwrap();

        let mut source = Source::open(&path).unwrap();
        assert_eq!(source.size, Some(bytes.len() as u64));
        let first = source.first_chunk().unwrap();
        assert_eq!(first.len(), CHUNK_BYTES);
        let pieces: Vec<Vec<u8>> = source.into_stream(first).unwrap().try_collect().await.unwrap();
        assert_eq!(pieces.concat(), bytes);
    }
}
