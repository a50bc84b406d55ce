//! From bytes to the arguments of a command: arrays of bulk strings as clients send them, and lines as people type them.
//!
//! What a client announces is only a number here: memory is taken for bytes that came. An argument that is larger than any may be is dropped
//! as it comes, and its command refused, so that the connection goes on. What is no request ends it, in the words of Redis.

use std::borrow::Cow;

use bytes::{Buf, Bytes, BytesMut};
use memchr::memchr;
use ringhold_commands::{Error, number};
use smallvec::SmallVec;

/// Longest line, in bytes: a command that is typed, or a count.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Longest argument that a client may announce, in bytes. It is dropped if it is longer than [`Bounds::argument_bytes`].
const ANNOUNCED_BYTES_MAX: i64 = 512 * 1024 * 1024;
/// Most arguments: a million keys with their values, and some options.
const ARGUMENTS_MAX: i64 = 2 * 1_000_000 + 64;
/// Most bytes of one request that are kept.
const REQUEST_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Most arguments, and longest argument in bytes, of who has not said yet who it is.
const STRANGER_MAX: (i64, i64) = (10, 16 * 1024);

/// Most commands have few, which need no allocation.
pub(crate) type Args = SmallVec<[Bytes; 4]>;

/// A command as it came, its name first. Never empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) args: Args,
    /// The reason why an argument was not kept; the command must not run.
    pub(super) dropped: Option<Dropped>,
}

/// The limit that a request has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dropped {
    /// One argument has this many bytes, which is more than [`Bounds::argument_bytes`].
    Argument(usize),
    /// The arguments together are longer than [`REQUEST_BYTES_MAX`].
    Request,
}

impl Dropped {
    /// The error reply, given the longest argument that is allowed.
    pub(super) fn error(self, argument_bytes: usize) -> Error {
        Error::new(match self {
            Self::Argument(bytes) => {
                format!(
                    "an argument is {bytes} bytes long; at most {argument_bytes} are allowed (CACHE_MAX_VALUE_SIZE)"
                )
            }
            Self::Request => {
                format!(
                    "the request is longer than {REQUEST_BYTES_MAX} bytes (256 MiB); split it into several commands"
                )
            }
        })
    }
}

/// What a client may send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// Longest argument that is kept, in bytes.
    pub(crate) argument_bytes: usize,
    /// It has not said yet who it is, and would have to.
    pub(crate) is_stranger: bool,
}

/// Remembers what it has seen of a request that is not complete, so that no byte is looked at twice.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// Where it goes on in the inbox.
    at: usize,
    /// Begins and ends of the arguments so far.
    found: Vec<(u32, u32)>,
    /// Arguments to come; 0: between two requests.
    missing: usize,
    /// Length of the argument that has begun.
    length: Option<usize>,
    /// Bytes to come that nobody wants.
    unwanted: usize,
    dropped: Option<Dropped>,
}

impl Parser {
    /// Takes the next request out of the inbox. `None`: a part of it is still to come.
    ///
    /// # Errors
    /// It is none, and nobody knows where the next one would begin.
    pub(crate) fn next(&mut self, inbox: &mut BytesMut, bounds: Bounds) -> Result<Option<Request>, Error> {
        while self.missing == 0 {
            match inbox.first() {
                None => return Ok(None),
                Some(b'*') => {
                    let (arguments_max, _) = if bounds.is_stranger { STRANGER_MAX } else { (ARGUMENTS_MAX, 0) };
                    let Some(count) = self.count(inbox, "mbulk")? else { return Ok(None) };
                    match count {
                        Some(count) if count <= 0 => inbox.advance(std::mem::take(&mut self.at)),
                        Some(count) if count <= arguments_max => self.missing = count as usize,
                        Some(_) if bounds.is_stranger => return Err(protocol("unauthenticated multibulk length")),
                        _ => return Err(protocol("invalid multibulk length")),
                    }
                }
                Some(_) => match typed(inbox)? {
                    Some(args) if args.is_empty() => {}
                    Some(args) => return Ok(Some(Request { args, dropped: None })),
                    None => return Ok(None),
                },
            }
        }
        while self.missing > 0 {
            if !self.argument(inbox, bounds)? {
                return Ok(None);
            }
        }
        let frame = inbox.split_to(std::mem::take(&mut self.at)).freeze();
        let args = self.found.iter().map(|(begin, end)| frame.slice(*begin as usize..*end as usize)).collect();
        self.found.clear();
        self.found.shrink_to(64);
        Ok(Some(Request { args, dropped: self.dropped.take() }))
    }

    /// Whether no part of a request has been seen.
    pub(super) const fn is_between(&self) -> bool {
        self.missing == 0
    }

    /// Bytes that the inbox should have room for, so that what is to come is read in few pieces.
    pub(super) fn wanted(&self) -> usize {
        self.length.map_or(0, |length| self.at + length + 2)
    }

    /// Looks at the next argument. False: a part of it is still to come.
    fn argument(&mut self, inbox: &mut BytesMut, bounds: Bounds) -> Result<bool, Error> {
        if self.unwanted > 0 {
            let gone = self.unwanted.min(inbox.len() - self.at);
            self.unwanted -= gone;
            let rest = inbox.len() - gone;
            // Moves the shorter side, because a long pipeline may follow.
            if self.at < rest - self.at {
                inbox.copy_within(..self.at, gone);
                inbox.advance(gone);
            } else {
                inbox.copy_within(self.at + gone.., self.at);
                inbox.truncate(rest);
            }
            if self.unwanted > 0 {
                return Ok(false);
            }
            self.finish(self.at, self.at);
            return Ok(true);
        }
        let length = match self.length {
            Some(length) => length,
            None => {
                match inbox.get(self.at) {
                    None => return Ok(false),
                    Some(b'$') => {}
                    Some(other) => {
                        let text = format!("expected '$', got '{}'", char::from(*other).escape_default());
                        return Err(protocol(text));
                    }
                }
                let Some(length) = self.count(inbox, "bulk")? else { return Ok(false) };
                let length = match length {
                    Some(length) if bounds.is_stranger && length > STRANGER_MAX.1 => {
                        return Err(protocol("unauthenticated bulk length"));
                    }
                    Some(length) if (0..=ANNOUNCED_BYTES_MAX).contains(&length) => length as usize,
                    _ => return Err(protocol("invalid bulk length")),
                };
                if length > bounds.argument_bytes || self.at + length > REQUEST_BYTES_MAX {
                    let limit =
                        if length > bounds.argument_bytes { Dropped::Argument(length) } else { Dropped::Request };
                    (self.unwanted, self.dropped) = (length + 2, self.dropped.or(Some(limit)));
                    return self.argument(inbox, bounds);
                }
                *self.length.insert(length)
            }
        };
        let (begin, end) = (self.at, self.at + length);
        if inbox.len() < end + 2 {
            return Ok(false);
        }
        self.at = end + 2;
        self.finish(begin, end);
        Ok(true)
    }

    fn finish(&mut self, begin: usize, end: usize) {
        self.found.push((begin as u32, end as u32));
        (self.length, self.missing) = (None, self.missing - 1);
    }

    /// Reads the number behind a sign and goes on after its line. `None`: its end is still to come; `Some(None)`: it is no number.
    fn count(&mut self, inbox: &[u8], what: &str) -> Result<Option<Option<i64>>, Error> {
        let line = &inbox[self.at + 1..];
        // The end of a line has two bytes, and both must be there.
        let end = memchr(b'\r', line).filter(|end| end + 1 < line.len());
        match end {
            Some(end) if end <= LINE_BYTES_MAX => {
                self.at += 1 + end + 2;
                Ok(Some(number::whole(&line[..end])))
            }
            None if line.len() <= LINE_BYTES_MAX => Ok(None),
            _ => Err(protocol(format!("too big {what} count string"))),
        }
    }
}

/// Takes a line that was typed. `None`: its end is still to come.
fn typed(inbox: &mut BytesMut) -> Result<Option<Args>, Error> {
    let Some(end) = memchr(b'\n', inbox) else {
        return if inbox.len() > LINE_BYTES_MAX { Err(protocol("too big inline request")) } else { Ok(None) };
    };
    let line = inbox.split_to(end + 1).freeze();
    let line = line[..end].strip_suffix(b"\r").unwrap_or(&line[..end]);
    words(line).map(Some).ok_or_else(|| protocol("unbalanced quotes in request"))
}

/// The words of a line; those in quotes may hold blanks, and escapes between double ones. `None`: a quote has no other end.
fn words(mut line: &[u8]) -> Option<Args> {
    let mut words = Args::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Some(words);
        }
        let mut word = Vec::new();
        while let Some((first, rest)) = line.split_first().filter(|(first, _)| !first.is_ascii_whitespace()) {
            line = rest;
            match first {
                b'"' | b'\'' => {
                    line = quoted(*first, line, &mut word)?;
                    // Nothing may follow on it.
                    if line.first().is_some_and(|next| !next.is_ascii_whitespace()) {
                        return None;
                    }
                }
                plain => word.push(*plain),
            }
        }
        words.push(word.into());
    }
}

/// Reads up to the closing quote, and answers what follows.
fn quoted<'l>(quote: u8, mut line: &'l [u8], word: &mut Vec<u8>) -> Option<&'l [u8]> {
    loop {
        let (first, rest) = line.split_first()?;
        line = rest;
        match (first, quote) {
            (first, _) if *first == quote => return Some(line),
            (b'\\', b'\'') if line.first() == Some(&b'\'') => {
                word.push(b'\'');
                line = &line[1..];
            }
            (b'\\', b'"') => {
                let (escaped, rest) = line.split_first()?;
                let hex = rest.get(..2).filter(|_| *escaped == b'x').and_then(|hex| std::str::from_utf8(hex).ok());
                let hex = hex.filter(|hex| hex.bytes().all(|digit| digit.is_ascii_hexdigit()));
                if let Some(byte) = hex.and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
                    word.push(byte);
                    line = &rest[2..];
                    continue;
                }
                line = rest;
                word.push(match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 8,
                    b'a' => 7,
                    other => *other,
                });
            }
            (other, _) => word.push(*other),
        }
    }
}

fn protocol(what: impl Into<Cow<'static, str>>) -> Error {
    Error::new(format!("Protocol error: {}", what.into()))
}

#[cfg(test)]
mod tests;
