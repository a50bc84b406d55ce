//! A single-pass JSON reader that cuts lists and objects into raw values, which the [`scanner`](super::scanner)
//! validates. It only detects errors; [`read`](super::read) uses serde_json to describe them.

use std::{borrow::Cow, ops::Range};

use super::{
    compact::{JsonFault, unescape},
    kind::{JsonKind, kind},
    scanner::{Compact, Scanner, after_space},
};

/// A syntactically valid JSON value, borrowed from the text that contains it.
#[derive(Clone, Debug)]
pub struct Value<'a> {
    /// The value's original text.
    pub raw: &'a str,
    /// The value without whitespace, or its error. It is `None` if `raw` is already compact, and boxed to keep the many
    /// `Value`s small.
    compact: Option<Box<Compact>>,
}

impl<'a> Value<'a> {
    /// Wraps `raw`, which must be one valid JSON value.
    pub fn of(raw: &'a str) -> Self {
        Reader::new(raw).value().unwrap_or(Self { raw, compact: None })
    }

    /// Returns the value without insignificant whitespace, or an error if it is nested too deeply or has an unpaired
    /// surrogate.
    #[inline]
    pub fn compact(self) -> Result<Cow<'a, [u8]>, JsonFault> {
        self.compact.map_or(Ok(Cow::Borrowed(self.raw.as_bytes())), |compact| compact.map(Cow::Owned))
    }
}

/// An object member: its raw name, including the quotes, and its value.
pub type Member<'a> = (&'a str, Value<'a>);

/// The fields of an object, indexed like the list of expected names.
#[derive(Debug)]
pub struct Fields<'a, const N: usize> {
    /// The original text of the whole object.
    pub whole: &'a str,
    /// The value of each field. If a field is repeated, this is its last value.
    pub values: [Option<Value<'a>>; N],
    /// Whether each field occurred more than once.
    pub repeated: [bool; N],
    /// The first few members whose names are not in the list.
    pub others: Vec<Member<'a>>,
}

impl<const N: usize> Default for Fields<'_, N> {
    #[inline(always)]
    fn default() -> Self {
        Self { whole: "", values: [const { None }; N], repeated: [false; N], others: Vec::new() }
    }
}

/// A cursor in JSON text. Its methods return `None` on a syntax error, after which the reader must not be used.
#[derive(Debug)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    scanner: Scanner,
}

impl<'a> Reader<'a> {
    /// Creates a reader that is positioned at the first value of `text`.
    pub(super) fn new(text: &'a str) -> Self {
        let mut reader = Self { text, at: 0, scanner: Scanner::default() };
        reader.peek();
        reader
    }

    /// Returns the kind of the next value.
    pub fn kind(&self) -> JsonKind {
        kind(&self.text[self.at..])
    }

    /// Returns how many times the text read so far fits into the remaining text.
    pub(super) fn repeats(&self) -> usize {
        (self.text.len() - self.at) / self.at.max(1)
    }

    /// Returns whether only whitespace remains.
    pub(super) fn is_at_end(&mut self) -> bool {
        self.peek().is_none()
    }

    /// Reads the next value, of any kind.
    #[inline(always)]
    pub fn value(&mut self) -> Option<Value<'a>> {
        let start = self.at;
        self.at = self.scanner.value(self.text, start)?;
        let raw = &self.text[start..self.at];
        Some(Value { raw, compact: self.scanner.compact(raw) })
    }

    /// Reads a list, and calls `element` to read each of its items.
    pub(super) fn list(&mut self, mut element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        let mut has_more = self.open(b']')?;
        while has_more {
            element(self)?;
            has_more = self.next_element(b']')?;
        }
        Some(())
    }

    /// Reads an object into `fields`, which must be empty: the members listed in `names`, and up to `others_max`
    /// unknown ones. `fields` is an out parameter because it is expensive to move.
    #[inline(always)]
    pub fn object<const N: usize>(
        &mut self,
        names: &[&'static str; N],
        others_max: usize,
        fields: &mut Fields<'a, N>,
    ) -> Option<()> {
        let start = self.at;
        let mut has_more = self.open(b'}')?;
        while has_more {
            let (name, value) = self.member()?;
            match place_of(&self.text.as_bytes()[name.clone()], names) {
                Some(place) => fields.repeated[place] |= fields.values[place].replace(value).is_some(),
                None if fields.others.len() < others_max => fields.others.push((&self.text[name], value)),
                None => {}
            }
            has_more = self.next_element(b'}')?;
        }
        fields.whole = &self.text[start..self.at];
        Some(())
    }

    /// Reads an object, and calls `member` with each raw name and value.
    pub(super) fn members(&mut self, mut member: impl FnMut(&'a str, Value<'a>)) -> Option<()> {
        let mut has_more = self.open(b'}')?;
        while has_more {
            self.member().map(|(name, value)| member(&self.text[name], value))?;
            has_more = self.next_element(b'}')?;
        }
        Some(())
    }

    /// Reads one member, and returns its name, as a byte range, and its value.
    #[inline(always)]
    fn member(&mut self) -> Option<(Range<usize>, Value<'a>)> {
        let start = self.at;
        self.at = self.scanner.string(self.text.as_bytes(), start)?;
        let name = start..self.at;
        (self.next()? == b':').then_some(())?;
        self.peek()?;
        Some((name, self.value()?))
    }

    /// Consumes an opening bracket, and returns whether an element follows. If not, it also consumes the closing
    /// bracket `end`.
    #[inline(always)]
    fn open(&mut self, end: u8) -> Option<bool> {
        self.at += 1;
        let is_empty = self.peek()? == end;
        self.at += usize::from(is_empty);
        Some(!is_empty)
    }

    /// Consumes a comma or the closing bracket `end`, and returns whether another element follows.
    #[inline(always)]
    fn next_element(&mut self, end: u8) -> Option<bool> {
        match self.next()? {
            b',' => self.peek().map(|_| true),
            byte => (byte == end).then_some(false),
        }
    }

    /// Skips whitespace, and returns the next byte without consuming it.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        if *bytes.get(self.at)? <= b' ' {
            self.at = after_space(bytes, self.at);
        }
        bytes.get(self.at).copied()
    }

    /// Skips whitespace, and consumes the next byte.
    #[inline(always)]
    fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }
}

/// Returns the index of a raw member name in `names`, decoding escapes if necessary.
#[inline(always)]
fn place_of(raw: &[u8], names: &[&str]) -> Option<usize> {
    let name = &raw[1..raw.len() - 1];
    names.iter().position(|known| known.as_bytes() == name).or_else(|| place_of_escaped(raw, names))
}

#[cold]
fn place_of_escaped(raw: &[u8], names: &[&str]) -> Option<usize> {
    let name = unescape(str::from_utf8(raw).ok()?).ok()?;
    names.iter().position(|known| *known == name)
}

#[cfg(test)]
mod tests;
