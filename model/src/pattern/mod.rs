//! Key patterns: `fnmatch` globs that must match the whole key.
//!
//! - `*` matches any text, including none, and including `/` and `:`.
//! - `?` matches any one character.
//! - `[seq]` matches one of the characters in `seq`, and `[!seq]` any other character. `seq` may contain ranges such as
//!   `a-z`. A leading `]` belongs to `seq`, and an unclosed `[` is an ordinary character.
//!
//! There is no escape character; `[*]` matches a literal star. Characters are Unicode scalar values, matching is
//! case-sensitive, and every string of valid length is a valid pattern. In a binary key, each byte that is not valid
//! UTF-8 counts as one U+FFFD.
//!
//! Routers refuse a user's pattern that [has `[^`](has_caret_class). It still parses here, with `^` as a member of the
//! class, because routers of release 0.6.0 send it to the nodes.
//!
//! Matching never backtracks, so a hostile pattern cannot be slow. Patterns of only literals and stars run as substring
//! searches, in time linear in the key. All others run as a bit-parallel automaton that updates at most 17 words per
//! character.
//!
//! Reading order: `parse`, `class` → `literals` → `automaton` → `map`.

mod automaton;
mod class;
mod literals;
mod map;
mod parse;

use thiserror::Error;

pub use self::map::PatternMap;
use self::{automaton::Automaton, literals::Literals, parse::Token};
use crate::key::{escaped, is_escaped, is_escaped_bytes, key_bytes};

/// The maximum length of a pattern, in bytes.
pub const PATTERN_BYTES_MAX: usize = 1_024;

/// Returns whether a pattern contains `[^`. Redis, shells and regular expressions negate a class that way, so its author
/// probably means the opposite of what it matches here.
pub fn has_caret_class(pattern: &str) -> bool {
    pattern.contains("[^")
}

/// The reason why a pattern is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum PatternFault {
    /// The pattern is empty.
    #[error("the pattern is empty; use `*` for every key")]
    Empty,
    /// The pattern is longer than [`PATTERN_BYTES_MAX`].
    #[error("the pattern is {bytes} bytes long; at most {PATTERN_BYTES_MAX} are allowed")]
    TooLong {
        /// The length of the pattern, in bytes.
        bytes: usize,
    },
}

/// The way in which a node finds the records of a listing or a removal. Each has its own queues, so that cheap requests
/// do not wait for expensive ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lookup {
    /// Through the tag index.
    Tags,
    /// Through the prefix index.
    Prefix,
    /// By reading every key.
    Scan,
}

impl Lookup {
    /// Returns the lookup for a pattern.
    pub fn of(pattern: &str) -> Self {
        let has_prefix =
            pattern.len() <= PATTERN_BYTES_MAX && matches!(parse::tokens(pattern)[..], [Token::One(_), ..]);
        if has_prefix { Self::Prefix } else { Self::Scan }
    }
}

/// A compiled pattern.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    /// The literal prefix with which every matching key starts.
    prefix: String,
    rest: Rest,
}

/// The matcher for the part of a key after the literal prefix.
#[derive(Clone, Debug)]
enum Rest {
    /// The key must end after the prefix.
    Nothing,
    /// Any suffix matches, because the rest of the pattern is `*`.
    Anything,
    /// The rest of the pattern has only stars and literals.
    Literals(Literals),
    /// The rest of the pattern contains `?` or a character class.
    Automaton(Box<Automaton>),
}

impl Pattern {
    /// Compiles a pattern of 1 to [`PATTERN_BYTES_MAX`] bytes.
    pub fn parse(text: &str) -> Result<Self, PatternFault> {
        if text.is_empty() {
            return Err(PatternFault::Empty);
        }
        if text.len() > PATTERN_BYTES_MAX {
            return Err(PatternFault::TooLong { bytes: text.len() });
        }
        let tokens = parse::tokens(text);
        let literal = |token: &Token| if let Token::One(c) = token { Some(*c) } else { None };
        let prefix: String = tokens.iter().map_while(literal).collect();
        let rest = match &tokens[prefix.chars().count()..] {
            [] => Rest::Nothing,
            [Token::Star] => Rest::Anything,
            rest => Literals::new(rest).map_or_else(|| Rest::Automaton(Box::new(Automaton::new(rest))), Rest::Literals),
        };
        Ok(Self { text: text.to_owned(), prefix, rest })
    }

    /// Returns whether the whole of `key` matches, in time linear in the key's length.
    pub fn matches(&self, key: &str) -> bool {
        if is_escaped(key) {
            return self.matches_counting(&characters(&key_bytes(key)), || ());
        }
        self.matches_counting(key, || ())
    }

    /// Like [`Pattern::matches`], for the bytes of a key's text form. Common patterns need not validate them as UTF-8.
    pub fn matches_stored(&self, key: &[u8]) -> bool {
        let as_text = || std::str::from_utf8(key).is_ok_and(|key| self.matches(key));
        if is_escaped_bytes(key) {
            return as_text();
        }
        let rest = if self.prefix.is_empty() { Some(key) } else { key.strip_prefix(self.prefix.as_bytes()) };
        rest.is_some_and(|rest| match &self.rest {
            Rest::Nothing => rest.is_empty(),
            Rest::Anything => true,
            Rest::Literals(literals) => literals.matches(rest),
            Rest::Automaton(_) => as_text(),
        })
    }

    /// Returns texts such that the text form of each matching key begins with exactly one of them: one for escaped keys,
    /// and one for the others. Returns none if the pattern does not begin with literal text.
    pub fn stored_prefixes(&self) -> Vec<String> {
        // U+FFFD also matches any invalid byte, so only the text before it is certain.
        let certain = self.prefix.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let plain = (!is_escaped(&self.prefix)).then(|| self.prefix.clone());
        [escaped(certain.as_bytes())].into_iter().chain(plain).filter(|_| !self.prefix.is_empty()).collect()
    }

    /// Returns whether the pattern matches every key.
    pub fn matches_all(&self) -> bool {
        self.prefix.is_empty() && matches!(self.rest, Rest::Anything)
    }

    /// Returns the pattern for all keys that start with this pattern's literal prefix, or `None` if it has no prefix.
    pub fn prefix_only(&self) -> Option<Self> {
        let text = self.prefix.replace('[', "[[]").replace('*', "[*]").replace('?', "[?]") + "*";
        (!self.prefix.is_empty()).then(|| Self { text, prefix: self.prefix.clone(), rest: Rest::Anything })
    }

    /// Returns the source text of the pattern.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Matches an unescaped key. It calls `on_step` each time the automaton updates one 64-bit word of its state, so
    /// that tests can count the work.
    fn matches_counting(&self, key: &str, on_step: impl FnMut()) -> bool {
        let Some(rest) = key.strip_prefix(self.prefix.as_str()) else { return false };
        match &self.rest {
            Rest::Nothing => rest.is_empty(),
            Rest::Anything => true,
            Rest::Literals(literals) => literals.matches(rest.as_bytes()),
            Rest::Automaton(automaton) => automaton.matches(rest, on_step),
        }
    }
}

/// Converts a binary key to the characters that patterns match against. Each invalid byte becomes U+FFFD.
#[cold]
fn characters(key: &[u8]) -> String {
    let mut text = String::with_capacity(key.len());
    for chunk in key.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    text
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}

#[cfg(test)]
mod tests;
