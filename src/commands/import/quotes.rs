//! Checks the quoting of CSV against RFC 4180. The `csv` crate never rejects quoting, so one stray quote would silently join rows or
//! change a cell.
//!
//! A quote inside a cell that does not begin with one is plain text, as in `6" pipe`. Spreadsheets read it the same way.

use anyhow::{Result, bail};

use super::text::line_breaks;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CellStart,
    Unquoted,
    Quoted,
    /// A quote in a quoted cell either closes the cell or is the first of a pair.
    AfterQuote,
    /// Blanks follow the closing quote. They cannot hide a row or a cell, and become part of the cell.
    Padding,
}

/// Fails if a quoted cell is not closed, or has text after its closing quote. `text` must start at the beginning of a
/// row, on line `first_line`.
pub(super) fn check(text: &[u8], separator: u8, first_line: u64) -> Result<()> {
    if !text.contains(&b'"') {
        return Ok(());
    }
    let line = |at: usize| first_line + line_breaks(&text[..at]);
    let (mut state, mut opened_at) = (State::CellStart, 0);
    for (at, &byte) in text.iter().enumerate() {
        state = match (state, byte) {
            (State::Quoted, b'"') => State::AfterQuote,
            (State::Quoted, _) | (State::AfterQuote, b'"') => State::Quoted,
            (State::CellStart, b'"') => {
                opened_at = at;
                State::Quoted
            }
            _ if byte == separator || matches!(byte, b'\r' | b'\n') => State::CellStart,
            (State::AfterQuote | State::Padding, b' ' | b'\t') => State::Padding,
            (State::AfterQuote | State::Padding, _) if line(opened_at) < line(at) => bail!(
                "a quoted cell begins in line {} and ends at a quote in line {} that is followed by text; close the first quote, or \
                 double each quote within the cell",
                line(opened_at),
                line(at)
            ),
            (State::AfterQuote | State::Padding, _) => bail!(
                "line {} has text after the closing quote of a cell; put quotes around the whole cell, and double each quote within it",
                line(at)
            ),
            _ => State::Unquoted,
        };
    }
    if state == State::Quoted {
        bail!("a quote in line {} is never closed; the file is cut off, or the quote must be doubled", line(opened_at));
    }
    Ok(())
}
