//! Reads a file as UTF-8, whichever way it was saved, and keeps track of the line.

use std::{
    cell::Cell,
    io::{self, Read},
};

use ringhold_model::text::Decoder;

const PIECE_BYTES: usize = 64 * 1024;
/// The longest row. Without a limit, a quote that is never closed would pull the rest of the file into memory.
const ROW_BYTES_MAX: usize = 64 << 20;

/// How far a [`Text`] has been read.
#[derive(Debug, Default)]
pub(super) struct Position {
    line: Cell<u64>,
    /// The bytes of the current row so far, and the line of its first one.
    row_bytes: Cell<usize>,
    row_line: Cell<u64>,
}

impl Position {
    /// Ends a row, and returns the line on which it began, given the text that it spans.
    pub(super) fn end_row(&self, text: &[u8]) -> u64 {
        self.row_bytes.set(0);
        self.line().saturating_sub(line_breaks(text)).max(1)
    }

    /// The line of the last byte that was read, from 1.
    pub(super) const fn line(&self) -> u64 {
        self.line.get()
    }
}

/// Counts the line breaks in a text, each of which may be LF, CRLF or CR.
pub(super) fn line_breaks(text: &[u8]) -> u64 {
    let is_break = |(at, byte): &(usize, &u8)| **byte == b'\n' || (**byte == b'\r' && text.get(at + 1) != Some(&b'\n'));
    text.iter().enumerate().filter(is_break).count() as u64
}

/// Returns at most one line per read, so that a parser with a buffer is never ahead of its row.
pub(super) struct Text<'a, R> {
    /// `None` at its end.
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

    /// Returns the next bytes without consuming them. They are empty only at the end.
    pub(super) fn peek(&mut self) -> io::Result<&[u8]> {
        while self.at == self.decoded.len()
            && let Some(source) = &mut self.source
        {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            source.take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
            (self.decoded, self.at) = (self.decoder.decode(&piece).into_owned(), 0);
            if piece.len() < PIECE_BYTES {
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
        let count = bytes.iter().position(|byte| matches!(byte, b'\n' | b'\r')).map_or(bytes.len(), |end| end + 1);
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
