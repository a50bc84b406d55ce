//! Splits a pattern into tokens.

use super::class::Class;

/// One element of a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// `*`, which matches any text. Consecutive stars are merged into one token.
    Star,
    /// `?`, which matches any one character.
    Any,
    /// A literal character.
    One(char),
    /// A character class in brackets.
    Class(Class),
}

/// Splits `text` into tokens. It cannot fail, because every string is a valid pattern.
pub(super) fn tokens(text: &str) -> Vec<Token> {
    let chars: Vec<char> = text.chars().collect();
    // Find the last `]` once. Any `[` after it is a literal and needs no search for its closing bracket, which keeps
    // the parsing time linear.
    let last_close = chars.iter().rposition(|c| *c == ']').unwrap_or(0);
    let mut tokens = Vec::with_capacity(chars.len());
    let mut at = 0;
    while at < chars.len() {
        let token = match chars[at] {
            '*' => Token::Star,
            '?' => Token::Any,
            '[' if at < last_close => match close_of(&chars, at) {
                Some(close) => {
                    let class = Class::parse(&chars[at + 1..close]);
                    at = close;
                    class.single().map_or(Token::Class(class), Token::One)
                }
                None => Token::One('['),
            },
            other => Token::One(other),
        };
        at += 1;
        if token != Token::Star || tokens.last() != Some(&Token::Star) {
            tokens.push(token);
        }
    }
    tokens
}

/// Returns the index of the `]` that closes the class at `open`. A `]` at the start of the class is one of its
/// characters.
fn close_of(chars: &[char], open: usize) -> Option<usize> {
    let first = if chars.get(open + 1) == Some(&'!') { open + 2 } else { open + 1 };
    (first + 1..chars.len()).find(|at| chars[*at] == ']')
}
