//! Translates Redis globs into Ringhold's [patterns](ringhold_model::pattern).
//!
//! The syntax differs in two ways: a glob's escape `\*` becomes `[*]`, and its negated set `[^seq]` becomes `[!seq]`.
//! Unlike in Redis, `?` matches one character, not one byte.

use std::iter::Peekable;

use ringhold_model::pattern::Pattern;

use crate::Error;

/// Compiles a glob. Returns `None` if it matches everything.
pub fn pattern(glob: &[u8]) -> Result<Option<Pattern>, Error> {
    /// A pattern that matches nothing, because its only range is reversed.
    const NOTHING: &str = "[b-a]";
    if glob == b"*" {
        return Ok(None);
    }
    let pattern = if glob.is_empty() { NOTHING.to_owned() } else { pattern_of(glob) };
    Pattern::parse(&pattern).map(Some).map_err(Error::new)
}

/// Returns the text of the equivalent pattern. A byte that is not valid UTF-8 matches any such byte.
pub fn pattern_of(glob: &[u8]) -> String {
    let text: String = glob.utf8_chunks().fold(String::new(), |mut text, chunk| {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
        text
    });
    let mut pattern = String::with_capacity(text.len());
    let mut rest = text.chars().peekable();
    while let Some(letter) = rest.next() {
        match letter {
            '*' | '?' => pattern.push(letter),
            '[' => write_set(&mut pattern, &mut rest),
            '\\' => write_letter(&mut pattern, rest.next().unwrap_or('\\')),
            _ => write_letter(&mut pattern, letter),
        }
    }
    pattern
}

/// Returns the literal prefix that all matches share: the glob up to its first special character.
pub fn prefix_of(glob: &[u8]) -> &[u8] {
    let end = glob.iter().position(|byte| matches!(byte, b'*' | b'?' | b'[' | b'\\'));
    &glob[..end.unwrap_or(glob.len())]
}

fn write_letter(pattern: &mut String, letter: char) {
    match letter {
        '*' | '?' | '[' => pattern.extend(['[', letter, ']']),
        _ => pattern.push(letter),
    }
}

/// Translates a character set whose `[` has already been consumed. An unclosed set extends to the end of the glob.
fn write_set(pattern: &mut String, rest: &mut Peekable<impl Iterator<Item = char>>) {
    let is_negated = rest.next_if_eq(&'^').is_some();
    let (mut ranges, mut has_close) = (String::new(), false);
    while let Some(mut first) = rest.next().filter(|letter| *letter != ']') {
        if first == '\\' {
            first = rest.next().unwrap_or('\\');
        }
        let mut last = first;
        if rest.next_if_eq(&'-').is_some() {
            last = rest.next().unwrap_or('-');
            if last == '\\' {
                last = rest.next().unwrap_or('\\');
            }
        }
        let (mut first, mut last) = (first.min(last), first.max(last));
        // In a pattern, `]` is a literal only at the start of a set, so remove it from the range and write it there.
        has_close |= first == ']' || last == ']';
        if first == ']' {
            first = '^';
        }
        if last == ']' {
            last = '\\';
        }
        // If the range was only `]`, it is now reversed. A reversed range matches nothing, which is correct here.
        ranges.extend([first, '-', last]);
    }
    pattern.push('[');
    if is_negated {
        pattern.push('!');
    }
    if has_close {
        pattern.push(']');
    }
    // Start the set with the empty range `b-a`. Otherwise a leading `!` would be read as a negation, and a leading `-`
    // could form a range with the `]` before it.
    pattern.push_str("b-a");
    pattern.push_str(&ranges);
    pattern.push(']');
}

#[cfg(test)]
mod tests {
    use ringhold_model::key::key_text;

    use super::*;

    #[test]
    fn globs_match_as_in_redis() {
        for (glob, matching, other) in [
            ("a*", &["a", "a:1", "a\0b"][..], &["b", ""][..]),
            ("h?llo", &["hello", "hüllo"], &["hllo", "heello"]),
            ("h[ae]llo", &["hello", "hallo"], &["hillo"]),
            ("h[^e]llo", &["hallo", "h^llo"], &["hello"]),
            ("h[!e]llo", &["h!llo", "hello"], &["hallo"]),
            ("h[b-a]llo", &["hallo", "hbllo"], &["hcllo", "h-llo"]),
            ("[!]", &["!"], &["a"]),
            ("[^!]", &["a"], &["!"]),
            ("[]", &[], &["", "a", "]"]),
            ("a[^]", &["ab", "a]"], &["a"]),
            ("[\\]a]", &["]", "a"], &["b", "\\"]),
            ("[^\\]]", &["a", "^"], &["]"]),
            ("[\\]---]", &["]", "-"], &["a", "^"]),
            ("[Z-\\]]", &["Z", "[", "\\", "]"], &["Y", "^"]),
            ("[\\]-a]", &["]", "^", "a"], &["\\", "b"]),
            ("[abc", &["a", "c"], &["d", "[abc"]),
            ("a\\*", &["a*"], &["ab", "a\\"]),
            ("a\\[b]\\?", &["a[b]?"], &["abc"]),
            ("a\\", &["a\\"], &["a"]),
            ("!a]-", &["!a]-"], &["a"]),
        ] {
            let pattern = pattern_of(glob.as_bytes());
            let pattern = Pattern::parse(&pattern).unwrap();
            let matches = |key: &&&str| pattern.matches(&key_text(key.as_bytes()));
            assert_eq!(matching.iter().filter(|key| !matches(key)).count(), 0, "{glob} as {pattern:?}");
            assert_eq!(other.iter().filter(matches).count(), 0, "{glob} as {pattern:?}");
        }
    }

    #[test]
    fn invalid_utf8_bytes_match_each_other() {
        let pattern = Pattern::parse(&pattern_of(b"a\xff*")).unwrap();
        assert!(pattern.matches(&key_text(b"a\xffb")) && pattern.matches(&key_text(b"a\xfe")));
        assert!(!pattern.matches(&key_text(b"ab")));
        assert_eq!(prefix_of(b"a\xff*b"), b"a\xff");
    }
}
