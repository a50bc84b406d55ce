//! Decodes a file to UTF-8 according to its byte order mark, and tracks the line number.

use std::{
    cell::Cell,
    io::{self, Read},
};

use ringhold_model::text::Decoder;

const CHUNK_BYTES: usize = 64 * 1024;
/// The maximum size of a row, in bytes. Without a limit, an unclosed quote would pull the rest of the file into memory.
const ROW_BYTES_MAX: usize = 64 << 20;

/// The read position of a [`Text`].
#[derive(Debug, Default)]
pub(super) struct Position {
    line: Cell<u64>,
    /// The number of bytes read so far in the current row, and the line on which that row began.
    row_bytes: Cell<usize>,
    row_line: Cell<u64>,
}

impl Position {
    /// Ends the current row, whose content is `text`, and returns the line on which it began.
    pub(super) fn end_row(&self, text: &[u8]) -> u64 {
        self.row_bytes.set(0);
        self.line().saturating_sub(line_breaks(text)).max(1)
    }

    /// Returns the line number of the last byte read, starting at 1.
    pub(super) const fn line(&self) -> u64 {
        self.line.get()
    }
}

/// Counts the line breaks in a text, each of which may be LF, CRLF or CR.
pub(super) fn line_breaks(text: &[u8]) -> u64 {
    let is_break = |at: &usize| !text[*at..].starts_with(b"\r\n");
    memchr::memchr2_iter(b'\n', b'\r', text).filter(is_break).count() as u64
}

/// A decoding reader that returns at most one line per read, so that a buffering parser never reads past its current
/// row.
pub(super) struct Text<'a, R> {
    /// The underlying reader, or `None` once it is exhausted.
    source: Option<R>,
    decoder: Decoder,
    decoded: Vec<u8>,
    at: usize,
    last_byte: u8,
    position: &'a Position,
}

impl<'a, R: Read> Text<'a, R> {
    pub(super) fn new(source: R, position: &'a Position) -> Self {
        Self {
            source: Some(source),
            decoder: Decoder::default(),
            decoded: Vec::new(),
            at: 0,
            last_byte: b'\n',
            position,
        }
    }

    /// Returns the next bytes without consuming them. The slice is empty only at the end of the input.
    pub(super) fn peek(&mut self) -> io::Result<&[u8]> {
        while self.at == self.decoded.len()
            && let Some(source) = &mut self.source
        {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            source.take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
            (self.decoded, self.at) = (self.decoder.decode(&chunk), 0);
            if chunk.len() < CHUNK_BYTES {
                self.decoded.extend(self.decoder.end());
                self.source = None;
            }
        }
        Ok(&self.decoded[self.at..])
    }
}

impl<R: Read> Read for Text<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let bytes = self.peek()?;
        let bytes = &bytes[..bytes.len().min(out.len())];
        let count = memchr::memchr2(b'\n', b'\r', bytes).map_or(bytes.len(), |end| end + 1);
        out[..count].copy_from_slice(&bytes[..count]);
        let (Some(&first), Some(&last)) = (out[..count].first(), out[..count].last()) else { return Ok(0) };
        let Position { line, row_bytes, row_line } = self.position;
        if self.last_byte == b'\n' || (self.last_byte == b'\r' && first != b'\n') {
            line.set(line.get() + 1);
        }
        (self.at, self.last_byte) = (self.at + count, last);
        // Empty lines before a row do not count as its beginning.
        if row_bytes.get() == 0 || (row_line.get() == 0 && !matches!(first, b'\r' | b'\n')) {
            row_line.set(if matches!(first, b'\r' | b'\n') { 0 } else { line.get() });
        }
        row_bytes.set(row_bytes.get() + count);
        if row_bytes.get() > ROW_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the row that begins in line {} is longer than {} MiB; is a quote not closed?",
                row_line.get().max(1),
                ROW_BYTES_MAX >> 20
            )));
        }
        Ok(count)
    }
}
