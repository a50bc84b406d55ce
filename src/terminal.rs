//! Prevents stored data from injecting escape sequences into the operator's terminal.
//!
//! Keys, values, field names and tags are written by other people, and a terminal obeys the control characters in them.
//! All output of the client commands therefore passes through here. On a terminal, those characters are written as JSON
//! escapes, so JSON output stays valid and means the same. Files and pipes get the bytes unchanged.

use std::{
    fmt::Write as _,
    io::{self, IsTerminal, Write},
};

/// A standard stream that escapes control characters if it is a terminal.
pub(crate) struct Escaping<W> {
    stream: W,
    is_terminal: bool,
    /// The first bytes of a character whose remaining bytes come with the next write.
    pending: Vec<u8>,
}

impl<W: Write + IsTerminal> Escaping<W> {
    pub(crate) fn new(stream: W) -> Self {
        Self { is_terminal: stream.is_terminal(), stream, pending: Vec::new() }
    }
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.stream.write(bytes);
        }
        self.pending.extend_from_slice(bytes);
        // Hold back up to three invalid bytes at the end, because they may be the start of a UTF-8 character.
        let complete = self.pending.len() - self.pending.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
        let mut text = String::with_capacity(complete);
        for character in String::from_utf8_lossy(&self.pending[..complete]).chars() {
            if is_terminal_control(character) && !matches!(character, '\n' | '\t') {
                write!(text, "\\u{:04x}", u32::from(character)).map_err(io::Error::other)?;
            } else {
                text.push(character);
            }
        }
        self.pending.drain(..complete);
        self.stream.write_all(text.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// Returns whether a terminal acts on this character instead of showing it: a control character or a bidirectional
/// override.
pub(crate) fn is_terminal_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes a line to standard error. A write error is ignored, because there is nowhere left to report it.
pub(crate) fn print_note(text: &str) {
    let mut stream =
        Escaping { stream: crate::log_queue::Stderr, is_terminal: io::stderr().is_terminal(), pending: Vec::new() };
    let _ = stream.write_all(format!("{text}\n").as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_are_escaped_wherever_the_stream_is_cut() {
        let text = "ü\u{9b}2J\t\u{202e}\u{1b}\r\n";
        for size in 1..=text.len() {
            let mut terminal = Escaping { stream: Vec::new(), is_terminal: true, pending: Vec::new() };
            text.as_bytes().chunks(size).for_each(|chunk| terminal.write_all(chunk).unwrap());
            assert_eq!(String::from_utf8(terminal.stream).unwrap(), "ü\\u009b2J\t\\u202e\\u001b\\u000d\n", "{size}");
        }
    }
}
