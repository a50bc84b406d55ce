//! Splits the rows of the dialects other than CSV, most of which databases write: a row ends at a line feed, and a backslash
//! escapes the next character.

use std::io::BufRead;

use anyhow::{Result, bail};

use crate::cli::{Dialect, word};

/// The parser for one table.
pub(super) struct Dump {
    dialect: Dialect,
    separator: u8,
    /// Whether rows end with CRLF, which the first one decides. Otherwise a CR is data, as MySQL does not escape it.
    is_crlf: Option<bool>,
}

impl Dump {
    pub(super) const fn new(dialect: Dialect, separator: u8) -> Self {
        Self { dialect, separator, is_crlf: None }
    }

    /// Reads the text of the next row, without the line break that ends it.
    pub(super) fn read_row(&mut self, source: &mut impl BufRead) -> Result<Option<Vec<u8>>> {
        let (mut text, mut scanner, mut scanned) = (Vec::new(), self.scanner(), 0);
        while source.read_until(b'\n', &mut text)? > 0 {
            if text[scanned..].iter().any(|byte| scanner.is_outside_cell(*byte) && *byte == b'\n') {
                text.pop();
                if *self.is_crlf.get_or_insert(text.ends_with(b"\r")) {
                    text.pop_if(|byte| *byte == b'\r');
                }
                // This line ends the data of PostgreSQL's COPY in a script.
                let is_end_mark = self.dialect == Dialect::Postgres && text == b"\\.";
                return Ok(Some(if is_end_mark { Vec::new() } else { text }));
            }
            scanned = text.len();
        }
        // The last line break may be escaped or quoted, but the row is cut off then.
        text.pop_if(|byte| *byte == b'\n');
        Ok((!text.is_empty()).then_some(text))
    }

    /// Returns the cells of the row `text`, which begins on `line`. A null is `None`.
    pub(super) fn cells(&self, text: &[u8], line: u64) -> Result<Vec<Option<Vec<u8>>>> {
        let mut scanner = self.scanner();
        text.split(|byte| scanner.is_outside_cell(*byte)).map(|cell| self.decode(cell, line)).collect()
    }

    fn scanner(&self) -> Scanner {
        Scanner { dialect: self.dialect, separator: self.separator, is_escaped: false, is_quoted: false }
    }

    fn decode(&self, cell: &[u8], line: u64) -> Result<Option<Vec<u8>>> {
        let cell = match (self.dialect, cell) {
            (Dialect::Plain, _) => return Ok(Some(cell.to_vec())),
            (Dialect::MysqlBatch, b"NULL") => return Ok(None),
            (Dialect::Postgres | Dialect::MysqlOutfile | Dialect::MysqlCsv, b"\\N") => return Ok(None),
            (Dialect::MysqlCsv, [b'"', inner @ .., b'"']) => inner,
            _ => cell,
        };
        let (mut bytes, mut decoded) = (cell.iter().copied(), Vec::with_capacity(cell.len()));
        while let Some(byte) = bytes.next() {
            decoded.push(match byte {
                b'"' if self.dialect == Dialect::MysqlCsv => {
                    bail!("line {line} has a quote that neither encloses a cell nor follows a backslash")
                }
                b'\\' => self.unescape(bytes.next(), line)?,
                byte => byte,
            });
        }
        Ok(Some(decoded))
    }

    /// Returns the byte that a backslash and `next` stand for. The databases read more escapes than they write, but those
    /// would be the sign of another dialect.
    fn unescape(&self, next: Option<u8>, line: u64) -> Result<u8> {
        let Some(next) = next else { bail!("line {line} is cut off after a backslash") };
        Ok(match (self.dialect, next) {
            (_, b'\\') => next,
            (Dialect::Postgres | Dialect::MysqlBatch, b'n') => b'\n',
            (Dialect::Postgres | Dialect::MysqlBatch, b't') => b'\t',
            (Dialect::Postgres, b'r') => b'\r',
            (Dialect::Postgres, b'b') => 0x08,
            (Dialect::Postgres, b'v') => 0x0b,
            (Dialect::Postgres, b'f') => 0x0c,
            (Dialect::MysqlBatch | Dialect::MysqlOutfile | Dialect::MysqlCsv, b'0') => 0,
            (Dialect::MysqlOutfile | Dialect::MysqlCsv, b'\n' | b'\r') | (Dialect::MysqlCsv, b'"') => next,
            _ if next == self.separator => next,
            _ => bail!(
                "line {line} has the escape \\{}, which the dialect {} does not write; choose another --dialect",
                [next].escape_ascii(),
                word(&self.dialect)
            ),
        })
    }
}

/// Finds the ends of cells and rows, one byte at a time.
struct Scanner {
    dialect: Dialect,
    separator: u8,
    is_escaped: bool,
    is_quoted: bool,
}

impl Scanner {
    /// Takes the next byte, and returns whether it ends a cell or a row.
    fn is_outside_cell(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.dialect != Dialect::Plain => self.is_escaped = true,
            b'"' if self.dialect == Dialect::MysqlCsv => self.is_quoted = !self.is_quoted,
            _ => return !self.is_quoted && (byte == self.separator || byte == b'\n'),
        }
        false
    }
}
