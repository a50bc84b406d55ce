//! Scans one JSON value: checks its syntax, and builds a copy without whitespace if the value contains any.
//!
//! Each step takes a position and returns the position after the text that it consumed, so that the position stays in a
//! register. `None` means a syntax error.

use ringhold_model::json_text::{CHUNK, end_of_plain, escapes, specials};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::compact::{DEPTH_MAX, JsonFault};

/// A value without whitespace, or the reason why the value is rejected.
pub(super) type Compact = Result<Vec<u8>, JsonFault>;

/// The scanner's state, which describes the last scanned value.
#[derive(Debug, Default)]
pub(super) struct Scanner {
    /// The offset at which the value starts.
    start: usize,
    /// The value up to the offset `run`, without whitespace. It stays empty until the first whitespace is found.
    compact: Vec<u8>,
    run: usize,
    fault: Option<JsonFault>,
}

impl Scanner {
    /// Scans the value at `at`, and returns its end.
    #[inline(always)]
    pub(super) fn value(&mut self, text: &str, at: usize) -> Option<usize> {
        (self.start, self.run, self.fault) = (at, at, None);
        self.compact.clear();
        match text.as_bytes().get(at)? {
            b'"' => self.string(text.as_bytes(), at),
            _ => self.any(text, at),
        }
    }

    /// Returns the compact form or the error of the last value, whose text is `raw`. Returns `None` if `raw` can be
    /// stored unchanged.
    #[inline(always)]
    pub(super) fn compact(&self, raw: &str) -> Option<Box<Compact>> {
        (self.fault.is_some() || !self.compact.is_empty()).then(|| self.compacted(raw))
    }

    fn compacted(&self, raw: &str) -> Box<Compact> {
        let joined = || Ok([&self.compact[..], &raw.as_bytes()[self.run - self.start..]].concat());
        Box::new(self.fault.map_or_else(joined, Err))
    }

    /// Scans a value of any kind without recursion. `objects` is a stack with one bit per open bracket, which is set
    /// for an object.
    fn any(&mut self, text: &str, mut at: usize) -> Option<usize> {
        let (bytes, mut objects, mut depth) = (text.as_bytes(), 0_u128, 0);
        loop {
            at = match self.peek(bytes, &mut at)? {
                b'"' => self.string(bytes, at)?,
                b'-' | b'0'..=b'9' => number(bytes, at)?,
                b't' => word(bytes, at, b"true")?,
                b'f' => word(bytes, at, b"false")?,
                b'n' => word(bytes, at, b"null")?,
                b'{' | b'[' if depth == DEPTH_MAX => return self.too_deep(text),
                open @ (b'{' | b'[') => {
                    let is_object = open == b'{';
                    at += 1;
                    if self.peek(bytes, &mut at)? != end_of(is_object) {
                        (objects, depth) = (objects << 1 | u128::from(is_object), depth + 1);
                        at = if is_object { self.name(bytes, at)? } else { at };
                        continue;
                    }
                    at + 1
                }
                _ => return None,
            };
            loop {
                if depth == 0 {
                    return Some(at);
                }
                let (is_object, byte) = (objects & 1 == 1, self.peek(bytes, &mut at)?);
                at += 1;
                if byte == b',' {
                    at = if is_object { self.name(bytes, at)? } else { at };
                    break;
                }
                (byte == end_of(is_object)).then_some(())?;
                (objects, depth) = (objects >> 1, depth - 1);
            }
        }
    }

    /// Skips whitespace, leaving it out of the compact form, and returns the next byte.
    #[inline(always)]
    fn peek(&mut self, bytes: &[u8], at: &mut usize) -> Option<u8> {
        let byte = *bytes.get(*at)?;
        if byte > b' ' {
            return Some(byte);
        }
        *at = self.leave_out_space(bytes, *at);
        bytes.get(*at).copied()
    }

    #[inline(never)]
    fn leave_out_space(&mut self, bytes: &[u8], at: usize) -> usize {
        self.compact.extend_from_slice(&bytes[self.run..at]);
        self.run = after_space(bytes, at);
        self.run
    }

    /// Scans a member's name and the colon after it.
    #[inline(always)]
    fn name(&mut self, bytes: &[u8], mut at: usize) -> Option<usize> {
        self.peek(bytes, &mut at)?;
        at = self.string(bytes, at)?;
        (self.peek(bytes, &mut at)? == b':').then_some(at + 1)
    }

    /// Records that the value is nested too deeply, and uses serde_json to find its end.
    #[cold]
    fn too_deep(&mut self, text: &str) -> Option<usize> {
        self.fault.get_or_insert(JsonFault::TooDeep);
        let mut rest = serde_json::Deserializer::from_str(&text[self.start..]);
        Some(self.start + <&RawValue>::deserialize(&mut rest).ok()?.get().len())
    }

    /// Scans a string, including its quotes.
    #[inline(always)]
    pub(super) fn string(&mut self, bytes: &[u8], at: usize) -> Option<usize> {
        (*bytes.get(at)? == b'"').then_some(())?;
        let end = end_of_plain(bytes, at + 1);
        if *bytes.get(end)? == b'"' { Some(end + 1) } else { self.escaped(bytes, end) }
    }

    /// Scans the rest of a string from its first escape. The special characters of each chunk are found together, as a
    /// bit mask.
    #[inline(never)]
    fn escaped(&mut self, bytes: &[u8], mut at: usize) -> Option<usize> {
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let padded = || std::array::from_fn(|place| rest.get(place).copied().unwrap_or(b' '));
            let (mut specials, mut next) = (specials(rest.first_chunk().copied().unwrap_or_else(padded)), CHUNK);
            // If the chunk's only special characters are common two-byte escapes, the string cannot end here, so the
            // whole chunk is skipped.
            let usual = rest.first_chunk().map_or(0, escapes);
            if specials & !(usual | usual << 1) == 0 {
                at += CHUNK + (usual >> (CHUNK - 1)) as usize;
                continue;
            }
            while specials != 0 {
                let place = specials.trailing_zeros() as usize;
                match rest[place..] {
                    [b'"', ..] => return Some(at + place + 1),
                    [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => {
                        (specials, next) = (specials & !(0b11 << place), next.max(place + 2));
                    }
                    [b'\\', b'u', ..] => (specials, next) = (0, self.unicode_escape(bytes, at + place)? - at),
                    _ => return None,
                }
            }
            at += next;
        }
        None
    }

    /// Scans a `\u` escape, or both escapes of a surrogate pair.
    fn unicode_escape(&mut self, bytes: &[u8], at: usize) -> Option<usize> {
        let (first, after) = (unit(bytes, at)?, at + UNIT_BYTES);
        let is_second = |unit: u16| (0xdc00..=0xdfff).contains(&unit);
        if !(0xd800..=0xdfff).contains(&first) {
            return Some(after);
        }
        // A high surrogate must be followed by a low surrogate.
        if !is_second(first) && unit(bytes, after).is_some_and(is_second) {
            return Some(after + UNIT_BYTES);
        }
        self.fault.get_or_insert(JsonFault::Surrogate { at: at.saturating_sub(self.start) });
        Some(after)
    }
}

/// Returns the first position at or after `at` that is not whitespace.
pub(super) fn after_space(bytes: &[u8], mut at: usize) -> usize {
    while matches!(bytes.get(at), Some(b' ' | b'\n' | b'\r' | b'\t')) {
        at += 1;
    }
    at
}

/// The length of `\u` and its four hexadecimal digits.
const UNIT_BYTES: usize = 6;

/// Returns the UTF-16 code unit of the `\u` escape at `at`.
fn unit(bytes: &[u8], at: usize) -> Option<u16> {
    let digits = bytes.get(at..at + UNIT_BYTES)?.strip_prefix(b"\\u")?;
    digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
}

#[inline(always)]
fn word(bytes: &[u8], at: usize, word: &[u8]) -> Option<usize> {
    bytes[at..].starts_with(word).then_some(at + word.len())
}

#[inline(always)]
fn number(bytes: &[u8], at: usize) -> Option<usize> {
    let byte = |at| bytes.get(at).copied().unwrap_or_default();
    let digits = |from: usize| {
        let mut end = from;
        while byte(end).is_ascii_digit() {
            end += 1;
        }
        (end > from).then_some(end)
    };
    let start = at + usize::from(byte(at) == b'-');
    let mut end = if byte(start) == b'0' { start + 1 } else { digits(start)? };
    if byte(end) == b'.' {
        end = digits(end + 1)?;
    }
    if matches!(byte(end), b'e' | b'E') {
        end = digits(end + 1 + usize::from(matches!(byte(end + 1), b'+' | b'-')))?;
    }
    Some(end)
}

const fn end_of(is_object: bool) -> u8 {
    if is_object { b'}' } else { b']' }
}
