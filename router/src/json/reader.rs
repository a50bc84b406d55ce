//! Reads JSON text once, from the first byte to the last: cuts it into values, checks their syntax and leaves out the white space
//! between their parts. It only says that something is wrong; what that is, [`read`](super::read) has serde_json say.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{
    compact::{DEPTH_MAX, JsonFault},
    kind::{JsonKind, kind},
    text::{plain, unescape},
};

/// A value in a text.
#[derive(Clone, Debug)]
pub struct Value<'a> {
    /// As it stands there.
    pub raw: &'a str,
    /// Without insignificant white space.
    pub compact: Result<Cow<'a, [u8]>, JsonFault>,
}

impl<'a> Value<'a> {
    /// A text that is one valid value.
    pub fn of(raw: &'a str) -> Self {
        Reader::new(raw).value().unwrap_or_else(|| Self { raw, compact: Ok(raw.as_bytes().into()) })
    }
}

/// Raw name (with its quotes) and value.
pub type Member<'a> = (&'a str, Value<'a>);

/// An object's fields, by their place in a list of names.
#[derive(Debug)]
pub struct Fields<'a, const N: usize> {
    /// The object as it stands.
    pub whole: &'a str,
    /// The last value of each field.
    pub values: [Option<Value<'a>>; N],
    /// Fields that came more than once.
    pub repeated: [bool; N],
    /// The first fields that are not in the list.
    pub others: Vec<Member<'a>>,
}

/// A place in a text. What reads from there gives `None` where the text is no JSON; then nothing more can be read.
#[derive(Debug)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// Where the present value begins.
    start: usize,
    /// The value without white space up to `run`; empty while there was none to leave out.
    compact: Vec<u8>,
    run: usize,
    fault: Option<JsonFault>,
}

impl<'a> Reader<'a> {
    /// Before the first value of a text.
    pub(super) fn new(text: &'a str) -> Self {
        let mut reader = Self { text, at: 0, start: 0, compact: Vec::new(), run: 0, fault: None };
        reader.peek();
        reader
    }

    /// What kind of value comes next.
    pub fn kind(&self) -> JsonKind {
        kind(&self.text[self.at..])
    }

    /// How often what was read so far fits into the rest.
    pub(super) fn repeats(&self) -> usize {
        (self.text.len() - self.at) / self.at.max(1)
    }

    /// Whether nothing is left but white space.
    pub(super) fn is_over(&mut self) -> bool {
        self.peek().is_none()
    }

    /// Reads any value.
    #[inline(always)]
    pub fn value(&mut self) -> Option<Value<'a>> {
        (self.start, self.run, self.fault) = (self.at, self.at, None);
        self.compact.clear();
        self.step_over()?;
        let raw = &self.text[self.start..self.at];
        let compact = match self.fault.take() {
            Some(fault) => Err(fault),
            None if self.compact.is_empty() => Ok(Cow::Borrowed(raw.as_bytes())),
            None => Ok(Cow::Owned([&self.compact[..], &self.text.as_bytes()[self.run..self.at]].concat())),
        };
        Some(Value { raw, compact })
    }

    /// Reads the elements of a list.
    pub(super) fn list(&mut self, element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.elements(b']', element)
    }

    /// Reads an object: its fields called `names`, and so many others.
    #[inline(always)]
    pub fn object<const N: usize>(&mut self, names: &[&'static str; N], others_max: usize) -> Option<Fields<'a, N>> {
        let start = self.at;
        let mut fields = Fields { whole: "", values: [const { None }; N], repeated: [false; N], others: Vec::new() };
        self.members(|name, value| match place_of(name, names) {
            Some(place) => fields.repeated[place] |= fields.values[place].replace(value).is_some(),
            None if fields.others.len() < others_max => fields.others.push((name, value)),
            None => {}
        })?;
        fields.whole = &self.text[start..self.at];
        Some(fields)
    }

    /// Reads the members of an object.
    pub(super) fn members(&mut self, mut member: impl FnMut(&'a str, Value<'a>)) -> Option<()> {
        self.elements(b'}', |reader| {
            let start = reader.at;
            reader.string()?;
            let name = &reader.text[start..reader.at];
            (reader.next()? == b':').then_some(())?;
            reader.peek()?;
            member(name, reader.value()?);
            Some(())
        })
    }

    /// Reads what stands between brackets, the second of which is `end`.
    fn elements(&mut self, end: u8, mut element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.at += 1;
        if self.peek()? == end {
            self.at += 1;
            return Some(());
        }
        loop {
            self.peek()?;
            element(self)?;
            match self.next()? {
                b',' => {}
                byte if byte == end => return Some(()),
                _ => return None,
            }
        }
    }

    /// Steps over white space; the byte after it.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.at)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Takes the next byte that is no white space.
    fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    /// The same as `peek` inside of a value, which is kept without the white space.
    fn peek_inside(&mut self) -> Option<u8> {
        let byte = *self.text.as_bytes().get(self.at)?;
        if byte > b' ' { Some(byte) } else { self.leave_out_space() }
    }

    #[inline(never)]
    fn leave_out_space(&mut self) -> Option<u8> {
        let from = self.at;
        let byte = self.peek()?;
        if self.at > from {
            self.compact.extend_from_slice(&self.text.as_bytes()[self.run..from]);
            self.run = self.at;
        }
        Some(byte)
    }

    /// Steps over a value, without recursion: `objects` has a bit for each bracket that is open.
    fn step_over(&mut self) -> Option<()> {
        let (mut objects, mut depth) = (0_u128, 0);
        loop {
            match self.peek_inside()? {
                b'"' => self.string()?,
                b'-' | b'0'..=b'9' => self.number()?,
                b't' => self.word("true")?,
                b'f' => self.word("false")?,
                b'n' => self.word("null")?,
                b'{' | b'[' if depth == DEPTH_MAX => return self.step_over_deep(),
                open @ (b'{' | b'[') => {
                    let is_object = open == b'{';
                    (objects, depth) = (objects << 1 | u128::from(is_object), depth + 1);
                    self.at += 1;
                    if self.peek_inside()? != end_of(is_object) {
                        self.name(is_object)?;
                        continue;
                    }
                }
                _ => return None,
            }
            loop {
                if depth == 0 {
                    return Some(());
                }
                let is_object = objects & 1 == 1;
                let byte = self.peek_inside()?;
                self.at += 1;
                if byte == b',' {
                    self.name(is_object)?;
                    break;
                }
                (byte == end_of(is_object)).then_some(())?;
                (objects, depth) = (objects >> 1, depth - 1);
            }
        }
    }

    /// Steps over the name of a member and its colon; elements of lists have none.
    fn name(&mut self, is_object: bool) -> Option<()> {
        if is_object {
            self.peek_inside()?;
            self.string()?;
            (self.peek_inside()? == b':').then_some(())?;
            self.at += 1;
        }
        Some(())
    }

    /// Steps over a value that is nested more deeply than any is kept.
    #[cold]
    fn step_over_deep(&mut self) -> Option<()> {
        self.fault.get_or_insert(JsonFault::TooDeep);
        let mut rest = serde_json::Deserializer::from_str(&self.text[self.start..]);
        self.at = self.start + <&RawValue>::deserialize(&mut rest).ok()?.get().len();
        Some(())
    }

    fn word(&mut self, word: &str) -> Option<()> {
        let is_there = self.text.as_bytes()[self.at..].starts_with(word.as_bytes());
        self.at += word.len();
        is_there.then_some(())
    }

    fn number(&mut self) -> Option<()> {
        let byte = |at| self.text.as_bytes().get(at).copied().unwrap_or_default();
        let digits = |from: usize| {
            let end = (from..).find(|at| !byte(*at).is_ascii_digit()).unwrap_or(from);
            (end > from).then_some(end)
        };
        let start = self.at + usize::from(byte(self.at) == b'-');
        let mut end = if byte(start) == b'0' { start + 1 } else { digits(start)? };
        if byte(end) == b'.' {
            end = digits(end + 1)?;
        }
        if matches!(byte(end), b'e' | b'E') {
            end = digits(end + 1 + usize::from(matches!(byte(end + 1), b'+' | b'-')))?;
        }
        self.at = end;
        Some(())
    }

    #[inline(always)]
    fn string(&mut self) -> Option<()> {
        let bytes = self.text.as_bytes();
        let mut rest = bytes.get(self.at..)?.strip_prefix(b"\"")?;
        loop {
            rest = match &rest[plain(rest)..] {
                [b'"', after @ ..] => {
                    self.at = bytes.len() - after.len();
                    return Some(());
                }
                [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', after @ ..] => after,
                [b'\\', b'u', after @ ..] => {
                    self.at = bytes.len() - after.len();
                    self.unicode_escape()?;
                    &bytes[self.at..]
                }
                _ => return None,
            };
        }
    }

    /// Steps over what follows `\u`.
    fn unicode_escape(&mut self) -> Option<()> {
        let from = self.at - 2;
        let unit = self.unit()?;
        let is_second = |unit: &u16| (0xdc00..=0xdfff).contains(unit);
        if !(0xd800..=0xdfff).contains(&unit) {
            return Some(());
        }
        // Half a surrogate pair: the other half has to follow.
        let after = self.at;
        if !is_second(&unit) && self.word("\\u").and_then(|()| self.unit()).filter(is_second).is_some() {
            return Some(());
        }
        self.at = after;
        self.fault.get_or_insert(JsonFault::Surrogate { at: from.saturating_sub(self.start) });
        Some(())
    }

    /// The UTF-16 unit that four digits name.
    fn unit(&mut self) -> Option<u16> {
        let digits = self.text.as_bytes().get(self.at..self.at + 4)?;
        self.at += 4;
        digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
    }
}

const fn end_of(is_object: bool) -> u8 {
    if is_object { b'}' } else { b']' }
}

/// The place of a raw name among others, however it is spelled.
#[inline(always)]
fn place_of(raw: &str, names: &[&str]) -> Option<usize> {
    let place = |name: &str| names.iter().position(|known| *known == name);
    place(&raw[1..raw.len() - 1]).or_else(|| place(&unescape(raw).ok()?))
}

#[cfg(test)]
mod tests;
