//! Reads CSV as spreadsheets save it. Each row is stored as an object of strings, so that `007` and long numbers are
//! preserved.
//!
//! The header is the row that contains the columns of the key template, and finding it also determines the separator.
//! Types are never inferred from cells, and only title rows above the header are skipped.

use std::{
    collections::HashSet,
    io::{self, Read},
};

use anyhow::{Result, anyhow, bail};
use csv::{ByteRecord, Reader, ReaderBuilder};
use serde_json::json;

use super::{
    items::{Items, find_column, listed},
    quotes,
    text::Position,
};

/// The separators that are recognised without `--separator`.
const SEPARATORS: &[u8] = b",;\t|";
/// The number of leading rows that are searched for the header.
const HEADER_ROWS_MAX: usize = 20;

/// The separator of a CSV file, and the position of its header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    separator: u8,
    /// The number of rows above the header, not counting empty lines.
    rows_above: usize,
}

fn parser<R: Read>(text: R, separator: u8) -> Reader<R> {
    ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(text)
}

fn filled(row: &[String]) -> usize {
    row.iter().filter(|cell| !cell.trim().is_empty()).count()
}

/// Finds the header in the first bytes of a file.
pub(super) fn layout(start: &[u8], columns: &[String], separator: Option<u8>) -> Result<Layout> {
    // Excel reads the separator from a first line such as `sep=;`, so some programs write one.
    let declared = match start {
        [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => Some(*separator),
        _ => None,
    };
    let separators = separator.or(declared).map_or_else(|| SEPARATORS.to_vec(), |only| vec![only]);
    let read = |separator: u8| {
        let cells = |row: ByteRecord| row.iter().map(|cell| String::from_utf8_lossy(cell).into_owned()).collect();
        let rows = parser(start, separator).into_byte_records().take(HEADER_ROWS_MAX);
        (separator, rows.flatten().map(cells).collect::<Vec<Vec<String>>>())
    };
    let tables: Vec<_> = separators.into_iter().map(read).collect();
    let is_header = |row: &Vec<String>| {
        let names: Vec<&str> = row.iter().map(String::as_str).collect();
        columns.iter().all(|column| find_column(&names, column).is_some())
    };
    let headers =
        tables.iter().filter_map(|(separator, rows)| Some((*separator, rows, rows.iter().position(is_header)?)));
    // On a tie `max_by_key` returns the last element, so reverse the order to prefer the comma.
    let Some((separator, rows, rows_above)) = headers.rev().max_by_key(|(_, rows, at)| filled(&rows[*at])) else {
        let firsts =
            tables.iter().filter_map(|(separator, rows)| Some((*separator, rows.iter().find(|row| filled(row) > 0)?)));
        let Some((separator, first)) = firsts.rev().max_by_key(|(_, row)| row.len()) else { bail!("it has no rows") };
        // Malformed quoting can hide the header. Only whole lines are checked, because `start` may end anywhere.
        let lines = &start[..start.iter().rposition(|byte| matches!(byte, b'\r' | b'\n')).unwrap_or(start.len())];
        let quoting =
            quotes::check(lines, separator, 1).err().map(|error| format!(". Also, {error}")).unwrap_or_default();
        bail!(
            "no row at its top has the {} {} that --key names; the first row has {}. A CSV file needs a header row with the names of \
             its columns. If they are not separated by commas, semicolons, tabs or bars, give --separator{quoting}",
            if columns.len() == 1 { "column" } else { "columns" },
            listed(&columns.iter().map(String::as_str).collect::<Vec<_>>()),
            listed(&first.iter().map(String::as_str).collect::<Vec<_>>()),
        );
    };
    let title_cells_max = usize::from(filled(&rows[rows_above]) > 1);
    let mut above = rows[..rows_above].iter().skip(declared.is_some().into());
    if let Some(row) = above.find(|row| filled(row) > title_cells_max) {
        bail!(
            "the row {} is above the row with the columns that --key names, and may be data. Make the header the first row",
            listed(&row.iter().map(String::as_str).collect::<Vec<_>>())
        );
    }
    Ok(Layout { separator, rows_above })
}

/// Converts the rows into items. Returns a note for the user that says which line was used as the header.
pub(super) fn convert(text: impl Read, layout: Layout, position: &Position, items: &mut Items<'_>) -> Result<String> {
    let parser = parser(Recorder { text, recorded: Vec::new() }, layout.separator);
    let mut rows = Rows { parser, separator: layout.separator, position };
    for _ in 0..layout.rows_above {
        rows.skip_title()?;
    }
    let (header_line, header) = rows.next()?.ok_or_else(|| anyhow!("it has no rows"))?;
    let names: Vec<&str> = header.iter().map(|name| name.trim()).collect();
    let mut seen = HashSet::new();
    if let Some(name) = names.iter().find(|name| !name.is_empty() && !seen.insert(**name)) {
        bail!("the header in line {header_line} has the column {name:?} twice; rename one");
    }
    let width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    // pandas and R write the index of each row first, in columns without a name.
    let index_width = names[..width].iter().take_while(|name| name.is_empty()).count();
    let places: Option<Vec<usize>> =
        items.template.columns().iter().map(|column| find_column(&names, column)).collect();
    let places = places.ok_or_else(|| anyhow!("the header in line {header_line} is too long"))?;
    // Hand-written files often have a space after each separator, as in `id, name`.
    let is_spaced = width > 1 && header[1..width].iter().all(|name| name.starts_with(' '));
    let (mut total_line, mut has_index) = (None, false);
    while let Some((line, mut cells)) = rows.next()? {
        // Skip empty rows, and the repeated headers of concatenated files.
        if filled(&cells) == 0 || cells == header {
            continue;
        }
        if cells.len() < width {
            bail!(
                "line {line} has only {} of the {width} columns; the file is cut off, or this line is not a row",
                cells.len()
            );
        }
        if is_spaced {
            remove_spaces(line, &mut cells)?;
        }
        total_line = is_total(&cells).then_some(line);
        let mut fields = Vec::with_capacity(width);
        for (at, cell) in cells.iter().enumerate() {
            match names.get(at).filter(|name| !name.is_empty()) {
                Some(name) => fields.push(format!("{}:{}", json!(name), json!(cell))),
                None if cell.trim().is_empty() => {}
                None if at < index_width => has_index = true,
                None => bail!(
                    "line {line} has text in column {}, for which the header in line {header_line} has no name; name the column, or \
                     put quotes around a cell that contains the separator",
                    at + 1
                ),
            }
        }
        let key_cells: Vec<&str> = places.iter().map(|at| cells[*at].as_str()).collect();
        items.add(line, &key_cells, &format!("{{{}}}", fields.join(",")))?;
    }
    let above = if header_line > 1 { "; the lines above it were skipped" } else { "" };
    let index = if has_index { "; the unnamed index at the start of each row was left out" } else { "" };
    let total = total_line.map(|line| format!(". Line {line} looks like a total, but was stored like any other row"));
    let (columns, total) = (listed(&names[index_width..width]), total.unwrap_or_default());
    Ok(format!("line {header_line} was read as the header, with the columns {columns}{above}{index}{total}"))
}

/// Removes the space that follows each separator.
fn remove_spaces(line: u64, cells: &mut [String]) -> Result<()> {
    for cell in cells.iter_mut().skip(1).filter(|cell| cell.starts_with(' ')) {
        cell.remove(0);
        if cell.starts_with('"') {
            bail!(
                "line {line} has a space before a quote, where CSV allows none; remove the spaces after the separators"
            );
        }
    }
    Ok(())
}

fn is_total(row: &[String]) -> bool {
    let label = row.iter().map(|cell| cell.trim().trim_end_matches(':')).find(|cell| !cell.is_empty());
    label.is_some_and(|label| ["total", "totals", "grand total", "sum"].contains(&label.to_lowercase().as_str()))
}

struct Rows<'a, R> {
    parser: Reader<Recorder<R>>,
    separator: u8,
    position: &'a Position,
}

impl<R: Read> Rows<'_, R> {
    /// Returns the next row with the line on which it begins.
    fn next(&mut self) -> Result<Option<(u64, Vec<String>)>> {
        let mut row = ByteRecord::new();
        if !self.parser.read_byte_record(&mut row)? {
            return Ok(None);
        }
        let recorded = std::mem::take(&mut self.parser.get_mut().recorded);
        let text = without_outer_line_breaks(&recorded);
        let line = self.position.end_row(text);
        quotes::check(text, self.separator, line)?;
        let cells: Result<Vec<_>, _> = row.iter().map(|cell| str::from_utf8(cell).map(str::to_owned)).collect();
        Ok(Some((line, cells.map_err(|_| anyhow!("line {line} is not UTF-8; save the file as \"CSV UTF-8\""))?)))
    }

    /// Skips a row above the header. A one-line title is free text. A multi-line one has its quoting checked, because a
    /// stray quote may have swallowed rows.
    fn skip_title(&mut self) -> Result<()> {
        self.parser.read_byte_record(&mut ByteRecord::new())?;
        let recorded = std::mem::take(&mut self.parser.get_mut().recorded);
        let text = without_outer_line_breaks(&recorded);
        let line = self.position.end_row(text);
        if line < self.position.line() { quotes::check(text, self.separator, line) } else { Ok(()) }
    }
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
