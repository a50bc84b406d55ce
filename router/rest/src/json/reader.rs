//! Reads JSON text once, from the first byte to the last: cuts lists and objects into values, which the
//! [`scanner`](super::scanner) checks. It only says that something is wrong; what that is, [`read`](super::read) has serde_json say.

use std::{borrow::Cow, ops::Range};

use super::{
    compact::{JsonFault, unescape},
    kind::{JsonKind, kind},
    scanner::{Compact, Scanner, after_space},
};

/// A value in a text.
#[derive(Clone, Debug)]
pub struct Value<'a> {
    /// As it stands there.
    pub raw: &'a str,
    /// `None`: it is kept as it stands. Boxed, because every field of every item has the room for it.
    compact: Option<Box<Compact>>,
}

impl<'a> Value<'a> {
    /// A text that is one valid value.
    pub fn of(raw: &'a str) -> Self {
        Reader::new(raw).value().unwrap_or(Self { raw, compact: None })
    }

    /// Without insignificant white space.
    #[inline]
    pub fn compact(self) -> Result<Cow<'a, [u8]>, JsonFault> {
        self.compact.map_or(Ok(Cow::Borrowed(self.raw.as_bytes())), |compact| compact.map(Cow::Owned))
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

impl<const N: usize> Default for Fields<'_, N> {
    #[inline(always)]
    fn default() -> Self {
        Self { whole: "", values: [const { None }; N], repeated: [false; N], others: Vec::new() }
    }
}

/// A place in a text. What reads from there gives `None` where the text is no JSON; then nothing more can be read.
#[derive(Debug)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    scanner: Scanner,
}

impl<'a> Reader<'a> {
    /// Before the first value of a text.
    pub(super) fn new(text: &'a str) -> Self {
        let mut reader = Self { text, at: 0, scanner: Scanner::default() };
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
        let start = self.at;
        self.at = self.scanner.value(self.text, start)?;
        let raw = &self.text[start..self.at];
        Some(Value { raw, compact: self.scanner.compact(raw) })
    }

    /// Reads the elements of a list.
    pub(super) fn list(&mut self, mut element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        let mut has_more = self.open(b']')?;
        while has_more {
            element(self)?;
            has_more = self.go_on(b']')?;
        }
        Some(())
    }

    /// Reads an object into `fields`, which are empty: those called `names`, and so many others. They are too large to be returned.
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
            has_more = self.go_on(b'}')?;
        }
        fields.whole = &self.text[start..self.at];
        Some(())
    }

    /// Reads the members of an object.
    pub(super) fn members(&mut self, mut member: impl FnMut(&'a str, Value<'a>)) -> Option<()> {
        let mut has_more = self.open(b'}')?;
        while has_more {
            self.member().map(|(name, value)| member(&self.text[name], value))?;
            has_more = self.go_on(b'}')?;
        }
        Some(())
    }

    /// Where a name is, and its value.
    #[inline(always)]
    fn member(&mut self) -> Option<(Range<usize>, Value<'a>)> {
        let start = self.at;
        self.at = self.scanner.string(self.text.as_bytes(), start)?;
        let name = start..self.at;
        (self.next()? == b':').then_some(())?;
        self.peek()?;
        Some((name, self.value()?))
    }

    /// Steps over an opening bracket. False: and over the closing one, `end`.
    #[inline(always)]
    fn open(&mut self, end: u8) -> Option<bool> {
        self.at += 1;
        let is_empty = self.peek()? == end;
        self.at += usize::from(is_empty);
        Some(!is_empty)
    }

    /// Steps to the next element. False: over the closing bracket, `end`.
    #[inline(always)]
    fn go_on(&mut self, end: u8) -> Option<bool> {
        match self.next()? {
            b',' => self.peek().map(|_| true),
            byte => (byte == end).then_some(false),
        }
    }

    /// Steps over white space; the byte after it.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        if *bytes.get(self.at)? <= b' ' {
            self.at = after_space(bytes, self.at);
        }
        bytes.get(self.at).copied()
    }

    /// Takes the next byte that is no white space.
    #[inline(always)]
    fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }
}

/// The place of a raw name among others, however it is spelled.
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
