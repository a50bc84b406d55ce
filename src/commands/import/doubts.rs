//! Looks for signs that a table is not CSV, although it can be read as CSV. It runs unless `--dialect` is given.
//!
//! Databases write tab-separated dumps with backslash escapes and without quoting, and spreadsheets do the opposite. So in a
//! tab-separated file a sign is an error. With another separator, the file is probably CSV, and most signs cause only a remark.

use anyhow::{Result, bail};

use super::{records::Record, text::line_breaks};

/// The remedy for a table that may be a dump.
pub(super) const DIALECTS: &str = "say how to read the file with --dialect: postgres for COPY, mysql-batch for the client of MySQL or \
     MariaDB, mysql-outfile or mysql-csv for INTO OUTFILE, csv for a spreadsheet's file, or plain if nothing is quoted or escaped";

/// The evidence that the rows of one table have given so far.
pub(super) struct Doubts {
    separator: u8,
    /// The number of cells in the header.
    width: usize,
    /// Whether the header is quoted, so that the writer quotes text even without need.
    quotes_all_text: bool,
    /// Whether the file has a backslash that every dump would have doubled, as in `C:\Users`.
    has_plain_backslash: bool,
    /// The first sign that was too weak for an error.
    pub(super) remark: Option<String>,
}

impl Doubts {
    /// Examines the `start` of the file, so that a dump on standard input is usually refused before its first row is stored.
    pub(super) fn new(start: &[u8], separator: u8, header: &Record) -> Result<Self> {
        let width = header.text.split(|byte| *byte == separator).count();
        let quotes_all_text = header.text.starts_with(b"\"");
        let mut doubts = Self { separator, width, quotes_all_text, has_plain_backslash: false, remark: None };
        // Only whole lines are examined, because `start` may end anywhere.
        let lines = start.iter().rposition(|byte| *byte == b'\n').map_or(&[][..], |end| &start[..=end]);
        doubts.check_escapes(lines, 1)?;
        Ok(doubts)
    }

    /// Fails if a row is likely to be misread.
    pub(super) fn check(&mut self, row: &Record) -> Result<()> {
        self.check_escapes(&row.text, row.line)?;
        if row.text.contains(&b'"') && row.cells.is_ok() { self.check_quotes(row) } else { Ok(()) }
    }

    fn check_escapes(&mut self, text: &[u8], first_line: u64) -> Result<()> {
        let is_tab = self.separator == b'\t';
        // Most rows have neither, and this search is much faster than the loop.
        if !(text.contains(&b'\\') || (is_tab && text.contains(&b'N'))) {
            return Ok(());
        }
        let is_border = |byte: Option<&u8>| byte.is_none_or(|byte| [self.separator, b'\r', b'\n'].contains(byte));
        let is_cell = |at: usize, cell: &[u8]| {
            text[at..].starts_with(cell) && is_border(text[..at].last()) && is_border(text.get(at + cell.len()))
        };
        let (mut null, mut escape, mut at) = (None, None, 0);
        while at < text.len() {
            match &text[at..] {
                [b'N', ..] if is_tab && is_cell(at, b"NULL") => null = null.or(Some(at..at + 4)),
                [b'\\', ..] if is_cell(at, b"\\N") => null = null.or(Some(at..at + 2)),
                [b'\\', b'\\', ..] => escape = escape.or(Some(at..at + 2)),
                [b'\\', b'b' | b'f' | b'n' | b'r' | b't' | b'v' | b'0', ..] if is_tab => {
                    escape = escape.or(Some(at..at + 2))
                }
                [b'\\', next @ ..] if is_tab && is_border(next.first()) => escape = escape.or(Some(at..at + 1)),
                [b'\\', next, ..] if next.is_ascii_alphabetic() && !b"bfnrtvxZ".contains(next) => {
                    self.has_plain_backslash = true
                }
                _ => {}
            }
            at += if text[at] == b'\\' { 2 } else { 1 };
        }
        // A writer that quotes all text would have quoted a text `\N`.
        let is_certain = is_tab || (null.is_some() && self.quotes_all_text);
        let signs = null.into_iter().chain(escape.filter(|_| !self.has_plain_backslash));
        let Some(sign) = signs.min_by_key(|sign| sign.start) else { return Ok(()) };
        if !is_certain && self.remark.is_some() {
            return Ok(());
        }
        let line = first_line + line_breaks(&text[..sign.start]);
        let sign = String::from_utf8_lossy(&text[sign]);
        if is_certain {
            bail!(
                "line {line} has {sign}, which is an escape or a null in a database's dump, and text in other files; {DIALECTS}"
            );
        }
        self.remark = Some(format!(
            "Line {line} has {sign}, which was stored as text; if the file is a database's dump, give --dialect"
        ));
        Ok(())
    }

    fn check_quotes(&mut self, row: &Record) -> Result<()> {
        let (first, last, separator) = (row.line, row.line + line_breaks(&row.text), self.separator);
        let cells = |line| <[u8]>::split(line, move |byte| *byte == separator);
        if first == last {
            let is_needless = |cell: &[u8]| matches!(cell, [b'"', inner @ .., b'"'] if !inner.contains(&b'"'));
            if separator == b'\t' && !self.quotes_all_text && self.remark.is_none() && cells(&row.text).any(is_needless)
            {
                self.remark = Some(format!(
                    "Line {first} has quotes around a cell, which were removed; if they are part of the text, give --dialect"
                ));
            }
            return Ok(());
        }
        let lines = || row.text.split(|byte| matches!(byte, b'\r' | b'\n')).filter(|line| !line.is_empty());
        if !lines().all(|line| cells(line).count() == self.width) {
            return Ok(());
        }
        // The lines of an address may have as many commas as a row, but hardly a number in the same column.
        let mut is_numeric = vec![true; self.width];
        for (column, cell) in lines().flat_map(|line| cells(line).enumerate()) {
            is_numeric[column] &= !cell.is_empty() && cell.iter().all(u8::is_ascii_digit);
        }
        if separator == b'\t' || is_numeric.contains(&true) {
            bail!(
                "lines {first} to {last} are either one row with a quoted cell, or several rows with stray quotes; {DIALECTS}"
            );
        }
        self.remark.get_or_insert_with(|| {
            format!(
                "Lines {first} to {last} were read as one row with a quoted cell; if they are several rows, give --dialect plain"
            )
        });
        Ok(())
    }
}
