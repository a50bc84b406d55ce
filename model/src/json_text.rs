//! Fast scanning, unescaping and writing of JSON strings.
//!
//! A *special* byte is one that JSON must escape: a quote, a backslash or a control character. All other bytes are
//! *plain*.

use std::borrow::Cow;

/// Returns the number of leading bytes before the first quote, backslash or control character.
#[inline(always)]
fn plain_len(bytes: &[u8]) -> usize {
    #[cfg(target_arch = "x86_64")]
    if let Some(plain) = plain_len_by_chunks(bytes, |chunk| (specials(chunk) | 1 << CHUNK).trailing_zeros() as usize) {
        return plain;
    }
    let by_bytes = || bytes.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20)).unwrap_or(bytes.len());
    plain_len_by_chunks(bytes, plain_len_of_word).unwrap_or_else(by_bytes)
}

/// Returns the index of the first byte at or after `at` that JSON must escape, or the length of `bytes` if there is
/// none. For a string in the middle of a larger input, this is faster than `plain_len`.
#[inline(always)]
pub fn end_of_plain(bytes: &[u8], mut at: usize) -> usize {
    #[cfg(target_arch = "x86_64")]
    while let Some(chunk) = bytes.get(at..at + CHUNK).and_then(<[u8]>::first_chunk) {
        match specials(*chunk) {
            0 => at += CHUNK,
            found => return at + found.trailing_zeros() as usize,
        }
    }
    at += plain_len_of_rest(bytes, at);
    at
}

#[inline(never)]
fn plain_len_of_rest(bytes: &[u8], at: usize) -> usize {
    plain_len(&bytes[at..])
}

/// Like [`plain_len`], but scans `N` bytes at a time with `plain_of`. Returns `None` if `bytes` is shorter than `N`.
#[inline(always)]
fn plain_len_by_chunks<const N: usize>(bytes: &[u8], plain_of: impl Fn([u8; N]) -> usize) -> Option<usize> {
    let mut rest = bytes;
    while let Some((chunk, after)) = rest.split_first_chunk() {
        let plain = plain_of(*chunk);
        if plain < N {
            return Some(bytes.len() - rest.len() + plain);
        }
        rest = after;
    }
    // Scan the remainder as one full chunk that ends at the end of the input. It may overlap bytes that were already
    // scanned, which is harmless because none of them needs escaping.
    bytes.last_chunk().map(|last| bytes.len() - N + plain_of(*last))
}

/// Like [`plain_len`], but checks eight bytes at once as a `u64`.
///
/// A bytewise subtraction sets the top bit of each byte that needs escaping. The subtraction's borrow can also set that
/// bit in later bytes, so only the lowest set bit is used.
#[inline]
fn plain_len_of_word(word: [u8; 8]) -> usize {
    const EACH: u64 = u64::MAX / 255;
    let word = u64::from_le_bytes(word);
    let below = |bytes: u64, limit: u64| bytes.wrapping_sub(EACH * limit) & !bytes;
    let is = |byte: u8| below(word ^ (EACH * u64::from(byte)), 1);
    let special = (below(word, 0x20) | is(b'"') | is(b'\\')) & (EACH << 7);
    special.trailing_zeros() as usize / 8
}

/// The number of bytes that one SIMD step scans.
pub const CHUNK: usize = 16;

/// Returns a bit mask of the bytes that JSON must escape. Bit 0 belongs to the first byte.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
#[expect(unsafe_code, reason = "there is no safe word for vector instructions")]
pub fn specials(bytes: [u8; CHUNK]) -> u32 {
    use std::arch::x86_64::*;
    // SAFETY: every x86-64 CPU has SSE2, and the unaligned load reads exactly the 16 bytes of the array.
    unsafe {
        let bytes = _mm_loadu_si128(bytes.as_ptr().cast());
        let is = |byte: u8| _mm_cmpeq_epi8(bytes, _mm_set1_epi8(byte as i8));
        let is_control = _mm_cmpeq_epi8(bytes, _mm_min_epu8(bytes, _mm_set1_epi8(0x1f)));
        _mm_movemask_epi8(_mm_or_si128(is_control, _mm_or_si128(is(b'"'), is(b'\\')))) as u32
    }
}

/// Returns a bit mask of the backslashes in the first 16 bytes that are followed by one of `USUAL_ESCAPES`. The 17th
/// byte is only lookahead. The caller must rule out backslashes that are themselves escaped.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
#[expect(unsafe_code, reason = "as above")]
pub fn escapes(bytes: &[u8; CHUNK + 1]) -> u32 {
    use std::arch::x86_64::*;
    // SAFETY: every x86-64 CPU has SSE2, and each unaligned load reads 16 of the array's 17 bytes.
    unsafe {
        let (firsts, seconds) = (_mm_loadu_si128(bytes.as_ptr().cast()), _mm_loadu_si128(bytes[1..].as_ptr().cast()));
        let is = |bytes, byte: u8| _mm_cmpeq_epi8(bytes, _mm_set1_epi8(byte as i8));
        let is_usual =
            USUAL_ESCAPES.iter().fold(_mm_setzero_si128(), |any, byte| _mm_or_si128(any, is(seconds, *byte)));
        _mm_movemask_epi8(_mm_and_si128(is(firsts, b'\\'), is_usual)) as u32
    }
}

/// The characters that most often follow a backslash: in multi-line text, in JSON nested in JSON, and in PHP's output.
const USUAL_ESCAPES: [u8; 5] = *b"\"nrt/";

#[cfg(not(target_arch = "x86_64"))]
pub use {escapes_anywhere as escapes, specials_anywhere as specials};

/// The portable implementation of [`escapes`].
#[cfg(any(test, not(target_arch = "x86_64")))]
#[inline]
pub fn escapes_anywhere(bytes: &[u8; CHUNK + 1]) -> u32 {
    bytes
        .windows(2)
        .rev()
        .fold(0, |bits, two| bits << 1 | u32::from(two[0] == b'\\' && USUAL_ESCAPES.contains(&two[1])))
}

/// The portable implementation of [`specials`].
#[cfg(any(test, not(target_arch = "x86_64")))]
#[inline]
pub fn specials_anywhere(bytes: [u8; CHUNK]) -> u32 {
    bytes.iter().rev().fold(0, |bits, byte| bits << 1 | u32::from(matches!(byte, b'"' | b'\\' | ..0x20)))
}

/// Returns the contents of a valid raw JSON value if it is a string without escapes.
#[inline]
pub fn as_it_stands(raw: &str) -> Option<&str> {
    let inner = raw.strip_prefix('"')?.strip_suffix('"')?;
    (plain_len(inner.as_bytes()) == inner.len()).then_some(inner)
}

/// Decodes a valid raw JSON string, including its quotes. The result borrows from `raw` if there are no escapes.
///
/// Returns `None` if an escape is an unpaired surrogate.
#[inline]
pub fn unescape(raw: &str) -> Option<Cow<'_, str>> {
    let inner = raw.get(1..raw.len().saturating_sub(1)).unwrap_or_default();
    if memchr::memchr(b'\\', inner.as_bytes()).is_none() { Some(Cow::Borrowed(inner)) } else { unescape_all(raw) }
}

#[inline(never)]
fn unescape_all(raw: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str::<String>(raw).ok().map(Cow::Owned)
}

/// Appends `text` as a JSON string with its quotes.
#[inline]
pub fn write_string(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    let mut rest = text.as_bytes();
    loop {
        let (run, special) = rest.split_at(plain_len(rest));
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
    fn every_special_byte_is_found_at_every_place() {
        for length in 1..50 {
            for (at, byte) in (0..length).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                let mut bytes = vec![b'a'; length];
                bytes[at] = byte;
                let expected = if matches!(byte, b'"' | b'\\' | ..0x20) { at } else { length };
                assert_eq!(plain_len(&bytes), expected, "{byte} at {at} of {length}");
                if let Some(chunk) = bytes.first_chunk() {
                    assert_eq!(specials(*chunk), specials_anywhere(*chunk));
                }
            }
        }
    }

    #[test]
    fn every_usual_escape_is_found_at_every_place() {
        for (at, byte) in (0..CHUNK).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut bytes = [b'a'; CHUNK + 1];
            (bytes[at], bytes[at + 1]) = (b'\\', byte);
            let expected = u32::from(matches!(byte, b'"' | b'n' | b'r' | b't' | b'/')) << at;
            assert_eq!((escapes(&bytes), escapes_anywhere(&bytes)), (expected, expected), "{byte} at {at}");
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        let mut out = Vec::new();
        write_string(&mut out, "a\u{0}\n\"\\\u{1f}\u{7f}");
        assert_eq!(String::from_utf8(out).unwrap(), "\"a\\u0000\\n\\\"\\\\\\u001f\u{7f}\"");
    }

    #[test]
    fn a_quoted_string_without_escapes_is_not_validated() {
        assert_eq!(unescape("\"a\t\"b\"").unwrap(), "a\t\"b");
    }

    #[test]
    fn an_unpaired_surrogate_is_rejected() {
        assert!(unescape(r#""\ud83d""#).is_none());
        assert_eq!(unescape(r#""\ud83d\ude00""#).unwrap(), "\u{1f600}");
    }
}
