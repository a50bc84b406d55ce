//! Reads CSV as spreadsheets save it, and the dumps of databases. Each row is stored as an object of strings, so that `007`
//! and long numbers are preserved.
//!
//! The header is the row that contains the columns of the key template, and finding it also determines the separator.
//! Types are never inferred from cells, and only title rows above the header are skipped.

use std::io::Read;

use anyhow::{Result, anyhow, bail};
use ringhold_model::json_text::write_string;

use super::{
    doubts::{DIALECTS, Doubts},
    header::{FORMATTED, Header},
    items::{Items, find_column, listed},
    quotes,
    records::{Record, Records, Syntax, first_rows},
    text::{Position, line_breaks},
};
use crate::cli::{Dialect, ImportArgs};

/// The separators that are recognised without `--separator`. A table of one column gets the first one.
const CSV_SEPARATORS: &[u8] = b",;\t|";
const DUMP_SEPARATORS: &[u8] = b"\t,;|";
/// The number of leading rows that are searched for the header.
const HEADER_ROWS_MAX: usize = 20;

/// The syntax of a table, and the position of its header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    syntax: Syntax,
    /// The number of rows above the header, not counting empty lines.
    rows_above: usize,
}

fn filled(row: &[String]) -> usize {
    row.iter().filter(|cell| !cell.trim().is_empty()).count()
}

/// Finds the header in the first bytes of a file.
pub(super) fn layout(start: &[u8], columns: &[String], arguments: &ImportArgs) -> Result<Layout> {
    if start.starts_with(b"-[ RECORD ") {
        bail!(FORMATTED);
    }
    // Excel reads the separator from a first line such as `sep=;`, so some programs write one.
    let declared = match start {
        [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => Some(*separator),
        _ => None,
    };
    let dialect = arguments.dialect.unwrap_or(Dialect::Csv);
    let usual = if dialect == Dialect::Csv { CSV_SEPARATORS } else { DUMP_SEPARATORS };
    let separators = arguments.separator.or(declared).map_or_else(|| usual.to_vec(), |only| vec![only]);
    let read = |separator| (separator, first_rows(start, Syntax { dialect, separator }, HEADER_ROWS_MAX));
    let tables: Vec<_> = separators.into_iter().map(read).collect();
    let is_header = |row: &Vec<String>| {
        let names: Vec<&str> = row.iter().map(String::as_str).collect();
        columns.iter().all(|column| find_column(&names, column).is_some())
    };
    let headers =
        tables.iter().filter_map(|(separator, rows)| Some((*separator, rows, rows.iter().position(is_header)?)));
    // On a tie `max_by_key` returns the last element, so reverse the order to prefer the first separator.
    let Some((separator, rows, rows_above)) = headers.rev().max_by_key(|(_, rows, at)| filled(&rows[*at])) else {
        let firsts =
            tables.iter().filter_map(|(separator, rows)| Some((*separator, rows.iter().find(|row| filled(row) > 0)?)));
        let Some((separator, first)) = firsts.rev().max_by_key(|(_, row)| row.len()) else { bail!("it has no rows") };
        // Malformed quoting can hide the header. Only whole lines are checked, because `start` may end anywhere.
        let lines = &start[..start.iter().rposition(|byte| matches!(byte, b'\r' | b'\n')).unwrap_or(start.len())];
        let quoting = quotes::check(lines, separator, 1).err().filter(|_| dialect == Dialect::Csv);
        let quoting = quoting.map(|error| format!(". Also, {error}")).unwrap_or_default();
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
    Ok(Layout { syntax: Syntax { dialect, separator }, rows_above })
}

/// Converts the rows into items. Returns a note for the user that says which line was used as the header.
///
/// `unsure_start` has the first bytes of the file if its dialect is only assumed.
pub(super) fn convert(
    text: impl Read,
    Layout { syntax, rows_above }: Layout,
    unsure_start: Option<&[u8]>,
    position: &Position,
    items: &mut Items<'_>,
) -> Result<String> {
    let mut records = Records::new(text, syntax, position);
    let mut next = || records.next()?.ok_or_else(|| anyhow!("it has no rows"));
    for _ in 0..rows_above {
        // A one-line title is free text. A multi-line one must be well formed, because a stray quote may have swallowed rows.
        let title = next()?;
        if line_breaks(&title.text) > 0 {
            title.cells?;
        }
    }
    let first = next()?;
    let mut doubts = unsure_start.map(|start| Doubts::new(start, syntax.separator, &first)).transpose()?;
    let mut table = Table::new(first, syntax.dialect, items)?;
    while let Some(record) = records.next()? {
        let Some(doubts) = &mut doubts else {
            table.add(record)?;
            continue;
        };
        doubts.check(&record)?;
        let may_be_dump = doubts.remark.is_some()
            || record.text.contains(&b'\\')
            || (syntax.separator == b'\t' && record.text.contains(&b'"'));
        table
            .add(record)
            .map_err(|error| if may_be_dump { anyhow!("{error}. If the file is a dump, {DIALECTS}") } else { error })?;
    }
    Ok(table.note(doubts.and_then(|doubts| doubts.remark)))
}

/// The conversion of the rows below a header.
struct Table<'a, 'b> {
    header: Header,
    items: &'a mut Items<'b>,
    /// The number of first columns without a name, in which pandas and R write the index of each row.
    index_width: usize,
    has_index: bool,
    /// Whether a space follows each separator, as in the hand-written `id, name`.
    is_spaced: bool,
    /// The line of the last row, if that looks like a total.
    total_line: Option<u64>,
    /// The JSON of the last row, whose buffer serves the next one.
    value: Vec<u8>,
}

impl<'a, 'b> Table<'a, 'b> {
    fn new(Record { line, cells, .. }: Record, dialect: Dialect, items: &'a mut Items<'b>) -> Result<Self> {
        let cells = cells?;
        let written = texts(&cells);
        let header = Header::new(line, &written, items.template.columns())?;
        let later = written[..header.names.len()].get(1..).unwrap_or_default();
        let is_spaced = dialect == Dialect::Csv && !later.is_empty() && later.iter().all(|name| name.starts_with(' '));
        let index_width = header.names.iter().take_while(|name| name.is_empty()).count();
        Ok(Self { header, items, index_width, has_index: false, is_spaced, total_line: None, value: Vec::new() })
    }

    fn add(&mut self, Record { line, has_mark, cells, .. }: Record) -> Result<()> {
        let mut cells = cells?;
        if !self.header.is_data(line, &texts(&cells), has_mark)? {
            return Ok(());
        }
        let (names, header_line) = (&self.header.names, self.header.line);
        if cells.len() < names.len() {
            bail!(
                "line {line} has only {} of the {} columns; the file is cut off, or this line is not a row",
                cells.len(),
                names.len()
            );
        }
        if self.is_spaced {
            remove_spaces(line, &mut cells)?;
        }
        let texts = texts(&cells);
        self.total_line = is_total(&texts).then_some(line);
        let value = &mut self.value;
        value.clear();
        for (at, cell) in cells.iter().enumerate() {
            match names.get(at).filter(|name| !name.is_empty()) {
                Some(_) if !self.items.is_writing() => {}
                Some(name) => {
                    value.push(if value.is_empty() { b'{' } else { b',' });
                    write_string(value, name);
                    value.push(b':');
                    match cell {
                        Some(text) => write_string(value, text),
                        None => value.extend(b"null"),
                    }
                }
                None if texts[at].trim().is_empty() => {}
                None if at < self.index_width => self.has_index = true,
                None => bail!(
                    "line {line} has text in column {}, for which the header in line {header_line} has no name; name the column, or \
                     put quotes around a cell that contains the separator",
                    at + 1
                ),
            }
        }
        let key_cells: Vec<&str> = self.header.key_places.iter().map(|at| texts[*at]).collect();
        value.push(b'}');
        self.items.add(line, &key_cells, value)
    }

    fn note(&self, remark: Option<String>) -> String {
        let Header { line, names, doubtful_line, .. } = &self.header;
        let above = if *line > 1 { "; the lines above it were skipped" } else { "" };
        let index = if self.has_index { "; the unnamed index at the start of each row was left out" } else { "" };
        let columns = listed(&names[self.index_width..].iter().map(String::as_str).collect::<Vec<_>>());
        let sentences = [
            Some(format!("line {line} was read as the header, with the columns {columns}{above}{index}")),
            self.total_line.map(|line| format!("Line {line} looks like a total, but was stored like any other row")),
            doubtful_line.map(|line| format!("Line {line} may be a header, but was stored like any other row")),
            remark,
        ];
        sentences.into_iter().flatten().collect::<Vec<_>>().join(". ")
    }
}

/// Returns the text of each cell, which is empty for a null.
fn texts(cells: &[Option<String>]) -> Vec<&str> {
    cells.iter().map(|cell| cell.as_deref().unwrap_or_default()).collect()
}

/// Removes the space that follows each separator.
fn remove_spaces(line: u64, cells: &mut [Option<String>]) -> Result<()> {
    for cell in cells.iter_mut().skip(1).flatten().filter(|cell| cell.starts_with(' ')) {
        cell.remove(0);
        if cell.starts_with('"') {
            bail!(
                "line {line} has a space before a quote, where CSV allows none; remove the spaces after the separators"
            );
        }
    }
    Ok(())
}

fn is_total(row: &[&str]) -> bool {
    let label = row.iter().map(|cell| cell.trim().trim_end_matches(':')).find(|cell| !cell.is_empty());
    label.is_some_and(|label| {
        ["total", "totals", "grand total", "sum"].iter().any(|word| label.eq_ignore_ascii_case(word))
    })
}
