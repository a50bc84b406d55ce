//! Tests of patterns: against Python's `fnmatch`, against a naive matcher, and with hostile input.

mod hostile;
mod naive;
mod table;

use super::{PATTERN_BYTES_MAX, Pattern, PatternFault};

fn pattern(text: &str) -> Pattern {
    Pattern::parse(text).unwrap()
}

#[test]
fn patterns_have_a_length() {
    assert_eq!(Pattern::parse(""), Err(PatternFault::Empty));
    assert!(Pattern::parse(&"a".repeat(PATTERN_BYTES_MAX)).is_ok());
    assert_eq!(Pattern::parse(&"a".repeat(PATTERN_BYTES_MAX + 1)), Err(PatternFault::TooLong { bytes: 1_025 }));
    assert_eq!(Pattern::parse(&"ü".repeat(513)), Err(PatternFault::TooLong { bytes: 1_026 }), "bytes count");
}

#[test]
fn only_stars_match_all() {
    for (text, all) in [("*", true), ("***", true), ("?*", false), ("a*", false), ("[*]", false)] {
        assert_eq!(pattern(text).matches_all(), all, "{text}");
    }
}

#[test]
fn binary_keys_match_by_their_characters() {
    let key = crate::key::key_text("user:\u{fc}\n\0".as_bytes()).into_owned();
    let broken = crate::key::key_text(b"user:\xf0\x9f%").into_owned();
    for (text, matches) in [
        ("*", [true, true]),
        ("user:*", [true, true]),
        ("user:???", [true, true]),
        ("user:\u{fc}\n?", [true, false]),
        ("user:??%", [false, true]),
        ("user:\u{fffd}*", [false, true]),
        ("*%0*", [false, false]),
        ("\u{10}*", [false, false]),
    ] {
        assert_eq!([&key, &broken].map(|key| pattern(text).matches(key)), matches, "{text:?}");
    }
}
