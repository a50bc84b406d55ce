//! A key's prefix and hash, which the access log shows instead of the key. Keys often end in a secret, such as a session's id.

use std::fmt;

use ring::digest::{SHA256, digest};

/// The first twelve hexadecimal digits of a key's SHA-256 hash, by which its lines in the access log are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash([u8; 6]);

impl KeyHash {
    /// Hashes the bytes of a key.
    pub fn of(key: &[u8]) -> Self {
        let hash = digest(&SHA256, key);
        Self(std::array::from_fn(|at| hash.as_ref()[at]))
    }
}

impl fmt::Display for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}", self.0.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte)))
    }
}

/// Returns a key up to and including its last colon, or nothing if it has none.
pub(super) fn prefix(key: &str) -> &str {
    key.rfind(':').map_or("", |at| &key[..=at])
}

/// Like [`prefix`], for a key that is percent-encoded.
pub(super) fn encoded_prefix(key: &str) -> &str {
    let ends = [":", "%3A", "%3a"].map(|colon| key.rfind(colon).map_or(0, |at| at + colon.len()));
    &key[..ends.into_iter().max().unwrap_or_default()]
}

/// Like [`prefix`], for a pattern, which may spell out a key. An end that has only wildcards is kept, and any other is
/// replaced by an ellipsis.
pub(super) fn pattern_prefix(pattern: &str) -> String {
    let start = prefix(pattern);
    let has_only_wildcards = pattern[start.len()..].chars().all(|letter| matches!(letter, '*' | '?'));
    if has_only_wildcards { pattern.to_owned() } else { format!("{start}\u{2026}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_begins_like_the_output_of_sha256sum() {
        assert_eq!(KeyHash::of(b"abc").to_string(), "ba7816bf8f01");
    }

    #[test]
    fn a_key_is_cut_after_its_last_colon() {
        assert_eq!(["a:b:c", "abc", "a:", ""].map(prefix), ["a:b:", "", "a:", ""]);
        assert_eq!(["a:b%3Ac", "a%3ab:c", "a%253Ab"].map(encoded_prefix), ["a:b%3A", "a%3ab:", ""]);
        assert_eq!(["a:*", "*", "a:b*", "ab"].map(pattern_prefix), ["a:*", "*", "a:\u{2026}", "\u{2026}"]);
    }
}
