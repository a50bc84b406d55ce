//! Splits a text into rows and cells. It knows nothing of headers.

use std::io::{self, BufReader, Read};

use anyhow::{Result, anyhow};
use csv::{ByteRecord, Reader, ReaderBuilder};

use super::{dumps::Dump, quotes, text::Position};
use crate::cli::Dialect;

/// The byte order mark. A row begins with it where files have been joined.
const MARK: &[u8] = "\u{feff}".as_bytes();

/// The rules by which a text is split.
#[derive(Clone, Copy, Debug)]
pub(super) struct Syntax {
    pub(super) dialect: Dialect,
    pub(super) separator: u8,
}

/// A row as the file has it.
pub(super) struct Record {
    /// The line on which the row begins.
    pub(super) line: u64,
    /// The undecoded row, without the line break that ends it.
    pub(super) text: Vec<u8>,
    /// Whether a byte order mark was in front of the row.
    pub(super) has_mark: bool,
    /// The decoded cells, of which a null is `None`, or the reason why the row is malformed.
    pub(super) cells: Result<Vec<Option<String>>>,
}

/// The reader of the rows of a text.
pub(super) struct Records<'a, R> {
    parser: Parser<R>,
    separator: u8,
    position: &'a Position,
    /// The cells of the last row of CSV, whose buffers serve the next one.
    parsed: ByteRecord,
}

enum Parser<R> {
    Csv(Box<Reader<Recorder<R>>>),
    Dump(Dump, BufReader<R>),
}

impl<'a, R: Read> Records<'a, R> {
    /// Creates the reader. `text` must return at most one line per read, and keep `position` up to date.
    pub(super) fn new(text: R, Syntax { dialect, separator }: Syntax, position: &'a Position) -> Self {
        let parser = match dialect {
            Dialect::Csv => Parser::Csv(csv_parser(Recorder { text, recorded: Vec::new() }, separator).into()),
            _ => Parser::Dump(Dump::new(dialect, separator), BufReader::new(text)),
        };
        Self { parser, separator, position, parsed: ByteRecord::new() }
    }

    /// Returns the next row that is not an empty line.
    pub(super) fn next(&mut self) -> Result<Option<Record>> {
        let parsed = &mut self.parsed;
        let mut text = match &mut self.parser {
            Parser::Csv(parser) => match parser.read_byte_record(parsed)? {
                true => without_outer_line_breaks(&std::mem::take(&mut parser.get_mut().recorded)).to_vec(),
                false => return Ok(None),
            },
            Parser::Dump(dump, source) => loop {
                match dump.read_row(source)? {
                    Some(text) if text.is_empty() => {}
                    Some(text) => break text,
                    None => return Ok(None),
                }
            },
        };
        let (line, has_mark) = (self.position.end_row(&text), text.starts_with(MARK));
        if has_mark {
            text.drain(..MARK.len());
        }
        let cells = match &self.parser {
            Parser::Csv(_) => {
                if has_mark {
                    // The mark has hidden a quote at the start of the first cell from the parser.
                    csv_parser(&text[..], self.separator).read_byte_record(parsed)?;
                }
                quotes::check(&text, self.separator, line)
                    .map(|()| parsed.iter().map(|cell| Some(cell.to_vec())).collect())
            }
            Parser::Dump(dump, _) => dump.cells(&text, line),
        };
        let cells = cells.and_then(|cells| {
            let cells = cells.into_iter().map(|cell| cell.map(String::from_utf8).transpose());
            cells
                .collect::<Result<_, _>>()
                .map_err(|_| anyhow!("line {line} is not UTF-8; save the file as \"CSV UTF-8\""))
        });
        Ok(Some(Record { line, text, has_mark, cells }))
    }
}

/// Returns the cells of the first `count` rows in `start`, as far as they can be read. It serves to find the header.
pub(super) fn first_rows(mut start: &[u8], Syntax { dialect, separator }: Syntax, count: usize) -> Vec<Vec<String>> {
    let lossy = |cell: &[u8]| String::from_utf8_lossy(cell).into_owned();
    if dialect == Dialect::Csv {
        let rows = csv_parser(start, separator).into_byte_records().take(count);
        return rows.flatten().map(|row| row.iter().map(lossy).collect()).collect();
    }
    let (mut dump, mut rows) = (Dump::new(dialect, separator), Vec::new());
    while rows.len() < count
        && let Ok(Some(text)) = dump.read_row(&mut start)
    {
        let cells = dump.cells(&text, 0).unwrap_or_else(|_| vec![Some(text.clone())]);
        rows.extend(
            (!text.is_empty()).then(|| cells.iter().map(|cell| lossy(cell.as_deref().unwrap_or_default())).collect()),
        );
    }
    rows
}

fn csv_parser<R: Read>(text: R, separator: u8) -> Reader<R> {
    ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(text)
}

/// Removes the empty lines before a row, and the line break that ends it.
fn without_outer_line_breaks(recorded: &[u8]) -> &[u8] {
    let text = &recorded[recorded.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count()..];
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    text.strip_suffix(b"\r").unwrap_or(text)
}

/// A reader that records the bytes that the parser consumes. They are exactly those of one row, because the underlying
/// reader returns at most one line per read.
struct Recorder<R> {
    text: R,
    recorded: Vec<u8>,
}

impl<R: Read> Read for Recorder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(out)?;
        self.recorded.extend_from_slice(&out[..count]);
        Ok(count)
    }
}
