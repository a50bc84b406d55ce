//! JSON strings: reading and writing.

use std::borrow::Cow;

use super::compact::{JsonFault, compact};

/// How many bytes stand in a JSON string as they are: up to a quote, a backslash or a control character.
#[inline(always)]
pub(super) fn plain(bytes: &[u8]) -> usize {
    const WORD: usize = size_of::<u64>();
    for (n, word) in bytes.as_chunks().0.iter().enumerate() {
        let plain = plain_of_word(*word);
        if plain < WORD {
            return n * WORD + plain;
        }
    }
    match bytes.last_chunk() {
        // Those before it are plain.
        Some(last) => bytes.len() - WORD + plain_of_word(*last),
        None => bytes.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20)).unwrap_or(bytes.len()),
    }
}

/// The same for eight bytes at once: a subtraction borrows from the highest bit of a byte that is too small, and of those after it.
fn plain_of_word(word: [u8; 8]) -> usize {
    const EACH: u64 = u64::MAX / 255;
    let word = u64::from_le_bytes(word);
    let below = |bytes: u64, limit: u64| bytes.wrapping_sub(EACH * limit) & !bytes;
    let is = |byte: u8| below(word ^ (EACH * u64::from(byte)), 1);
    let special = (below(word, 0x20) | is(b'"') | is(b'\\')) & (EACH << 7);
    special.trailing_zeros() as usize / 8
}

/// The text of a valid raw JSON string (with its quotes), borrowing when it holds no escape.
#[inline]
pub fn unescape(raw: &str) -> Result<Cow<'_, str>, JsonFault> {
    let inner = raw.get(1..raw.len().saturating_sub(1)).unwrap_or_default();
    if plain(inner.as_bytes()) == inner.len() || memchr::memchr(b'\\', inner.as_bytes()).is_none() {
        return Ok(Cow::Borrowed(inner));
    }
    unescape_all(raw)
}

#[inline(never)]
fn unescape_all(raw: &str) -> Result<Cow<'_, str>, JsonFault> {
    // The syntax was checked, so that only surrogates are left that could be wrong.
    serde_json::from_str::<String>(raw)
        .map(Cow::Owned)
        .map_err(|_| compact(raw).err().unwrap_or(JsonFault::Surrogate { at: 0 }))
}

/// Appends `text` as a JSON string with its quotes.
pub fn write_string(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    let mut rest = text.as_bytes();
    loop {
        let (run, special) = rest.split_at(plain(rest));
        out.extend_from_slice(run);
        let Some((byte, after)) = special.split_first() else { break };
        write_escape(out, *byte);
        rest = after;
    }
    out.push(b'"');
}

#[cold]
fn write_escape(out: &mut Vec<u8>, byte: u8) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    let short = match byte {
        b'"' | b'\\' => byte,
        b'\n' => b'n',
        b'\r' => b'r',
        b'\t' => b't',
        0x08 => b'b',
        0x0c => b'f',
        _ => {
            out.extend_from_slice(b"\\u00");
            out.extend_from_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
            return;
        }
    };
    out.extend_from_slice(&[b'\\', short]);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn strings_are_written_as_serde_writes_them_and_read_back(text in any::<String>()) {
            let mut out = Vec::new();
            write_string(&mut out, &text);
            let raw = String::from_utf8(out).unwrap();
            prop_assert_eq!(&raw, &serde_json::to_string(&text).unwrap());
            prop_assert_eq!(unescape(&raw).unwrap(), text);
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        let mut out = Vec::new();
        write_string(&mut out, "a\u{0}\n\"\\\u{1f}\u{7f}");
        assert_eq!(String::from_utf8(out).unwrap(), "\"a\\u0000\\n\\\"\\\\\\u001f\u{7f}\"");
    }

    #[test]
    fn half_a_pair_is_no_text() {
        assert!(unescape(r#""\ud83d""#).is_err());
        assert_eq!(unescape(r#""\ud83d\ude00""#).unwrap(), "\u{1f600}");
    }
}
