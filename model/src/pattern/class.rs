//! Parses the character classes `[seq]` and `[!seq]`.

/// A set of characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Class {
    /// Whether this is `[!seq]`, which matches the characters outside `ranges`.
    pub(super) negated: bool,
    /// The inclusive ranges of code points.
    pub(super) ranges: Vec<(u32, u32)>,
}

impl Class {
    /// Parses the characters between the brackets. A reversed range is empty, and a `-` that is not between two
    /// characters is a literal.
    pub(super) fn parse(inside: &[char]) -> Self {
        let (negated, mut rest) = match inside {
            ['!', rest @ ..] => (true, rest),
            _ => (false, inside),
        };
        let mut ranges = Vec::new();
        while let [first, tail @ ..] = rest {
            rest = match tail {
                ['-', last, tail @ ..] => {
                    if first <= last {
                        ranges.push((u32::from(*first), u32::from(*last)));
                    }
                    tail
                }
                _ => {
                    ranges.push((u32::from(*first), u32::from(*first)));
                    tail
                }
            };
        }
        Self { negated, ranges }
    }

    /// Returns the class's character if it has exactly one, so that `[*]` can be compiled as a literal star.
    pub(super) fn single(&self) -> Option<char> {
        match self.ranges.as_slice() {
            [(first, last)] if first == last && !self.negated => char::from_u32(*first),
            _ => None,
        }
    }
}
