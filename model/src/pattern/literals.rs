//! Matches patterns of only stars and literals, which are the common case, with substring searches.

use memchr::memmem::Finder;

use super::parse::Token;

/// A pattern of the form `*first*second*…*last`.
#[derive(Clone, Debug)]
pub(super) struct Literals {
    /// The literals between stars, each with a linear-time substring searcher. Taking the leftmost match of each
    /// literal leaves the most input for the following ones, so matching never has to backtrack.
    middle: Vec<Finder<'static>>,
    /// The literal after the last star, which may be empty.
    last: String,
}

impl Literals {
    /// Compiles tokens that start with a star. Returns `None` if they contain anything but stars and literals.
    pub(super) fn new(tokens: &[Token]) -> Option<Self> {
        let mut parts = Vec::new();
        for token in tokens {
            match (token, parts.last_mut()) {
                (Token::Star, _) => parts.push(String::new()),
                (Token::One(c), Some(part)) => part.push(*c),
                _ => return None,
            }
        }
        let last = parts.pop()?;
        Some(Self { middle: parts.iter().map(|part| Finder::new(part).into_owned()).collect(), last })
    }

    pub(super) fn matches(&self, key: &[u8]) -> bool {
        // Most keys differ in their last byte, which is cheaper to compare than a slice.
        if self.last.as_bytes().last().is_some_and(|last| key.last() != Some(last)) {
            return false;
        }
        let Some(mut rest) = key.strip_suffix(self.last.as_bytes()) else { return false };
        for part in &self.middle {
            match part.find(rest) {
                Some(at) => rest = &rest[at + part.needle().len()..],
                None => return false,
            }
        }
        true
    }
}
