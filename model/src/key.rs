//! Cache keys: their validation, their text form and their position in the hash space.
//!
//! A key may be any bytes, but is always handled as a string: in memory, on the wire, in backend rows, journals,
//! exports and responses. A UTF-8 key without control characters is its own text form. [`key_text`] escapes any other
//! key, and the result cannot collide with an unescaped key.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::ids::{NamespaceId, RangeId};

/// The namespace of requests without an `X-Cache-Namespace` header.
pub const DEFAULT_NAMESPACE: &str = "default";
/// The internal namespace for the cluster's own counters, which are stored and replicated like any other items. Its id
/// is 0, so clients cannot reach it: the id of a client's namespace is a log index, and log indexes start at 1.
pub const OWN_NAMESPACE: NamespaceId = NamespaceId(0);
/// The start of the keys in [`OWN_NAMESPACE`] that mark a range's index as complete. They are stored under their range's
/// lowest hash instead of their own.
pub const INDEX_MARKER_PREFIX: &str = "index:";
/// The internal namespace for the intents and decisions of transactions, which are stored under the hashes of the keys that
/// they belong to. No log index reaches its id.
pub const TRANSACTIONS_NAMESPACE: NamespaceId = NamespaceId(u64::MAX - 1);
/// The id used for a namespace that has not been created yet. It never contains items.
pub const NO_NAMESPACE: NamespaceId = NamespaceId(u64::MAX);
/// The maximum length of a namespace's name, in bytes.
pub const NAMESPACE_BYTES_MAX: usize = 64;
/// The maximum number of namespaces in a cluster. Each one costs an entry in the replicated state and a table in every
/// shard.
pub const NAMESPACES_MAX: usize = 1_000;
/// The maximum number of tags on one item.
pub const TAGS_MAX: usize = 128;
/// The maximum length of all tags of one item together, in bytes.
pub const TAGS_TOTAL_BYTES_MAX: usize = 8_000;
/// The maximum length of a tag, in bytes.
pub const TAG_BYTES_MAX: usize = 128;
/// The maximum size of an item's metadata, in bytes of JSON.
pub const METADATA_BYTES_MAX: usize = 16 * 1024;
/// The maximum value of the setting `CACHE_MAX_KEY_LENGTH`, in bytes.
pub const KEY_BYTES_LIMIT: usize = 4_096;

/// The first character of an escaped key. The key's bytes follow, percent-encoded.
const ESCAPE: char = '\u{10}';
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The reason why a key is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum KeyFault {
    /// The key is empty.
    #[error("the key is empty; give it at least one character")]
    Empty,
    /// The key is longer than the limit.
    #[error("the key is {bytes} bytes long; at most {max} are allowed (CACHE_MAX_KEY_LENGTH)")]
    TooLong {
        /// The length of the key, in bytes.
        bytes: usize,
        /// The maximum length, in bytes.
        max: usize,
    },
    /// The key contains a control character (Unicode category Cc, which includes NUL).
    #[error("the key holds a control character at byte {at}; remove or encode it")]
    Control {
        /// The byte offset of the control character.
        at: usize,
    },
}

/// Validates a key's text form, with the same rules for every backend. The text must have 1 to `bytes_max` bytes. It
/// may contain a control character only as the escape prefix that [`key_text`] adds.
pub fn check_key(key: &str, bytes_max: usize) -> Result<(), KeyFault> {
    if key.is_empty() {
        return Err(KeyFault::Empty);
    }
    if key.len() > bytes_max {
        return Err(KeyFault::TooLong { bytes: key.len(), max: bytes_max });
    }
    // Nearly all keys are printable ASCII. This fold has no early exit, so that the compiler can vectorize it.
    if key.bytes().fold(true, |is_plain, byte| is_plain & (b' '..=b'~').contains(&byte)) {
        return Ok(());
    }
    match key.char_indices().find(|(_, c)| c.is_control()) {
        Some((at, _)) if !is_escaped(key) || key_text(&key_bytes(key)) != key => Err(KeyFault::Control { at }),
        _ => Ok(()),
    }
}

/// Returns the text form of an arbitrary key, escaping it if necessary. Different keys always have different text
/// forms.
pub fn key_text(key: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(key) {
        Ok(text) if !text.is_empty() && !text.contains(char::is_control) => text.into(),
        _ => escaped(key).into(),
    }
}

/// Returns the escaped form of a key. That of a key's prefix is a prefix of it.
pub(crate) fn escaped(key: &[u8]) -> String {
    format!("{ESCAPE}{}", percent_encode(key, ESCAPED))
}

/// Returns the original bytes of a key. This is the inverse of [`key_text`].
pub fn key_bytes(text: &str) -> Cow<'_, [u8]> {
    text.strip_prefix(ESCAPE).map_or(text.as_bytes().into(), |escaped| percent_decode_str(escaped).into())
}

/// Returns whether `text` is the escaped form of a key.
pub fn is_escaped(text: &str) -> bool {
    text.starts_with(ESCAPE)
}

/// Like [`is_escaped`], for the bytes of a key's text form.
#[inline]
pub fn is_escaped_bytes(text: &[u8]) -> bool {
    text.first() == Some(&(ESCAPE as u8))
}

/// Returns whether `name` is a valid namespace name: `[A-Za-z0-9._-]{1,64}`.
pub fn is_namespace(name: &str) -> bool {
    (1..=NAMESPACE_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))
}

/// Returns whether a namespace belongs to the cluster itself, and so is left out of limits and statistics.
pub fn is_internal(namespace: NamespaceId) -> bool {
    namespace == OWN_NAMESPACE || namespace == TRANSACTIONS_NAMESPACE
}

/// Returns the key's position in the hash space: its xxh3-64 hash, seeded with the cluster's seed and the namespace.
///
/// The cluster's seed is random, so that clients cannot choose keys that all fall into one range. The router computes
/// the hash once and sends it with the request.
pub fn key_hash(cluster_seed: u64, namespace: NamespaceId, key: &str) -> u64 {
    xxh3_64_with_seed(key.as_bytes(), cluster_seed ^ namespace.0.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Returns the range that contains `hash`, if there are `2^bits` ranges. `bits` must be 1 to 16.
pub fn range_of(hash: u64, bits: u8) -> RangeId {
    RangeId((hash >> (64 - u32::from(bits))) as u16)
}

/// Returns the lowest hash of a range, if there are `2^bits` ranges.
pub fn range_start(range: RangeId, bits: u8) -> u64 {
    u64::from(range.0) << (64 - u32::from(bits))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_key_has_a_text_of_its_own(bytes in prop::collection::vec(any::<u8>(), 0..20), text in "\\PC{1,9}") {
            let own = key_text(&bytes);
            prop_assert_eq!(&*key_bytes(&own), &bytes[..]);
            prop_assert_eq!(check_key(&own, KEY_BYTES_LIMIT), Ok(()));
            prop_assert_eq!(key_text(text.as_bytes()), text.as_str());
        }

        #[test]
        fn no_other_text_is_a_key(text in "\u{10}[ab%0-9A-Fa-f\u{e9}\n]{0,9}") {
            let is_own = key_text(&key_bytes(&text)) == text;
            prop_assert_eq!(check_key(&text, KEY_BYTES_LIMIT).is_ok(), is_own);
        }
    }

    #[test]
    fn the_text_of_a_key_is_a_fixed_contract() {
        // The text form is stored in backend rows and exports, so it must never change.
        for (bytes, text) in [
            (&b"user:1"[..], "user:1"),
            ("100% \u{fc}".as_bytes(), "100% \u{fc}"),
            (b"", "\u{10}"),
            (b"a\nb\0 100%\xff", "\u{10}a%0Ab%00 100%25%FF"),
            ("\u{85}".as_bytes(), "\u{10}%C2%85"),
        ] {
            assert_eq!(key_text(bytes), text);
        }
    }

    #[test]
    fn keys_follow_one_rule_everywhere() {
        assert_eq!(check_key("user:1/a b%ü😀", 250), Ok(()));
        assert_eq!(check_key("", 250), Err(KeyFault::Empty));
        assert_eq!(check_key("abcd", 3), Err(KeyFault::TooLong { bytes: 4, max: 3 }));
        for bad in ["a\0", "a\n", "a\u{7f}", "a\u{85}"] {
            assert_eq!(check_key(bad, 250), Err(KeyFault::Control { at: 1 }), "{bad:?}");
        }
    }

    #[test]
    fn the_hash_is_a_fixed_contract() {
        // Stored placements and running clusters depend on these hashes, so they must never change.
        assert_eq!(key_hash(0, NamespaceId(0), "user:1"), xxh3_64_with_seed(b"user:1", 0));
        assert_ne!(key_hash(7, NamespaceId(1), "user:1"), key_hash(7, NamespaceId(2), "user:1"));
    }

    #[test]
    fn ranges_are_equal_parts_in_hash_order() {
        assert_eq!(range_of(0, 10), RangeId(0));
        assert_eq!(range_of(u64::MAX, 10), RangeId(1023));
        assert_eq!(range_start(RangeId(1), 10), 1 << 54);
        assert_eq!(range_of(range_start(RangeId(513), 10), 10), RangeId(513));
    }
}
