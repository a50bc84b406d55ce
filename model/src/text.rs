//! Decodes text as editors and shells save it: UTF-8, or whichever of UTF-8 and UTF-16 a byte order mark announces.
//!
//! All code that reads user-written files or request bodies uses this module, so that it accepts the same encodings
//! everywhere.

use std::{borrow::Cow, fmt};

use encoding_rs::{DecoderResult, UTF_8};
use thiserror::Error;

/// The byte that a [`Decoder`] outputs for invalid input. It never occurs in valid UTF-8, so the code that parses the
/// output reports an error at that position.
const INVALID_BYTE: u8 = 0xff;

/// The reason why bytes cannot be decoded as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotText {
    /// The input is neither valid UTF-8 nor valid UTF-16.
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    Encoding {
        /// The number of the first invalid line, starting at 1.
        line: usize,
    },
    /// The input is UTF-16, but does not say so.
    #[error("it is UTF-16 without a byte order mark: save the file as UTF-8")]
    UnmarkedUtf16,
    /// The input is compressed with gzip.
    #[error("it is compressed: unpack it first, for example with gunzip")]
    Compressed,
}

/// Decodes a complete text, and removes its byte order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    match UTF_8.decode(bytes) {
        _ if is_compressed(bytes) => Err(NotText::Compressed),
        _ if Encoding::of(bytes).0 == Encoding::UnmarkedUtf16 => Err(NotText::UnmarkedUtf16),
        (text, _, false) => Ok(text),
        (text, _, true) => {
            let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
            Err(NotText::Encoding { line: 1 + valid.matches('\n').count() })
        }
    }
}

/// A streaming converter to UTF-8 that removes the byte order mark.
pub struct Decoder(encoding_rs::Decoder);

impl Decoder {
    /// Converts the next chunk of input.
    pub fn decode(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.convert(bytes, false)
    }

    /// Converts what is left at the end of the input. Nothing may be decoded after it.
    pub fn end(&mut self) -> Vec<u8> {
        self.convert(&[], true)
    }

    fn convert(&mut self, mut bytes: &[u8], is_last: bool) -> Vec<u8> {
        let (mut text, mut buffer) = (Vec::with_capacity(bytes.len()), [0; 4_096]);
        loop {
            let (result, read, written) = self.0.decode_to_utf8_without_replacement(bytes, &mut buffer, is_last);
            text.extend_from_slice(&buffer[..written]);
            bytes = &bytes[read..];
            match result {
                DecoderResult::InputEmpty => return text,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => text.push(INVALID_BYTE),
            }
        }
    }
}

impl Default for Decoder {
    fn default() -> Self {
        Self(UTF_8.new_decoder())
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Decoder").field(&self.0.encoding()).finish()
    }
}

/// The encoding that the first bytes of a text suggest. It only serves to name the cause of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, which is also assumed if nothing indicates UTF-16.
    Utf8,
    /// UTF-16 with a byte order mark.
    Utf16,
    /// UTF-16 without one. Its zero bytes are valid UTF-8, so decoding alone would not refuse it.
    UnmarkedUtf16,
}

impl Encoding {
    /// Returns the encoding of a text that starts with `bytes`, and the length of its byte order mark.
    pub fn of(bytes: &[u8]) -> (Self, usize) {
        match (encoding_rs::Encoding::for_bom(bytes), bytes) {
            (Some((marked, length)), _) => (if marked == UTF_8 { Self::Utf8 } else { Self::Utf16 }, length),
            (None, [1..=255, 0, 1..=255, 0, ..] | [0, 1..=255, 0, 1..=255, ..]) => (Self::UnmarkedUtf16, 0),
            (None, _) => (Self::Utf8, 0),
        }
    }
}

/// Returns whether `bytes` start with gzip's magic number.
pub fn is_compressed(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0x1f, 0x8b])
}

/// Like `str::from_utf8`, but faster for short ASCII strings such as keys. The standard function is optimized for long
/// strings.
#[inline(always)]
#[expect(unsafe_code, reason = "the safe way from ASCII to text is not stable")]
pub fn utf8(bytes: &[u8]) -> Option<&str> {
    let all = match bytes.last_chunk() {
        Some(last) => bytes.as_chunks().0.iter().chain([last]).fold(0, |all, word| all | u64::from_ne_bytes(*word)),
        None => bytes.iter().fold(0, |all, byte| all | u64::from(*byte)),
    };
    if all & 0x8080_8080_8080_8080 != 0 {
        return str::from_utf8(bytes).ok();
    }
    // SAFETY: no byte has its highest bit set, so the input is ASCII, which is valid UTF-8.
    Some(unsafe { str::from_utf8_unchecked(bytes) })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns `text` in every supported encoding.
    fn saved(text: &str) -> Vec<Vec<u8>> {
        let marked = format!("\u{feff}{text}");
        let units = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        vec![text.into(), marked.clone().into(), units(u16::to_le_bytes), units(u16::to_be_bytes)]
    }

    #[test]
    fn an_invalid_utf8_byte_is_detected_at_any_position() {
        for length in 0..40 {
            let ascii = vec![b'a'; length];
            assert_eq!(utf8(&ascii).map(str::len), Some(length));
            for (at, odd) in (0..=length).flat_map(|at| [(at, &b"\x80"[..]), (at, "\u{fc}".as_bytes())]) {
                let bytes = [&ascii[..at], odd, &ascii[at..]].concat();
                assert_eq!(utf8(&bytes), str::from_utf8(&bytes).ok());
            }
        }
    }

    proptest! {
        #[test]
        fn a_text_is_the_same_however_it_is_saved_and_arrives(
            text in "[a-z{\"=]{2}[^\u{feff}]{0,30}",
            sizes in prop::collection::vec(1_usize..9, 1..9),
        ) {
            for bytes in saved(&text) {
                prop_assert_eq!(decode(&bytes).unwrap(), text.as_str());
                let (mut decoder, mut read, mut rest) = (Decoder::default(), Vec::new(), &bytes[..]);
                for size in sizes.iter().cycle() {
                    if rest.is_empty() {
                        break;
                    }
                    let (part, later) = rest.split_at((*size).min(rest.len()));
                    read.extend_from_slice(&decoder.decode(part));
                    rest = later;
                }
                read.extend_from_slice(&decoder.end());
                prop_assert_eq!(String::from_utf8(read).unwrap(), text.as_str());
            }
        }

        #[test]
        fn no_bytes_stop_it(bytes in prop::collection::vec(any::<u8>(), 0..20)) {
            let _ = decode(&bytes);
        }
    }

    #[test]
    fn invalid_text_is_reported_with_its_line() {
        assert_eq!(decode(b"a=1\nb=\xfcber\n"), Err(NotText::Encoding { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\0\xd8"), Err(NotText::Encoding { line: 1 }), "half a pair");
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Encoding { line: 1 }), "half a unit");
        assert_eq!(decode(b"\x1f\x8b\x08"), Err(NotText::Compressed));
    }

    #[test]
    fn utf_16_without_a_mark_is_refused() {
        for bytes in [b"a\0=\0", b"\0a\0="] {
            assert_eq!(decode(bytes), Err(NotText::UnmarkedUtf16));
        }
    }

    #[test]
    fn damage_in_a_stream_stays_invalid_and_spares_the_rest() {
        let long = "a".repeat(10_000);
        let mut decoder = Decoder::default();
        let text = [decoder.decode(&[b"\xfc", long.as_bytes(), b"\xc3"].concat()), decoder.end()].concat();
        assert_eq!(text, [&[INVALID_BYTE], long.as_bytes(), &[INVALID_BYTE]].concat());
    }

    #[test]
    fn short_texts_are_texts() {
        for text in ["", "1", "{}", "\u{fc}"] {
            assert_eq!(decode(text.as_bytes()).unwrap(), text);
            assert_eq!(decode(&[b"\xef\xbb\xbf", text.as_bytes()].concat()).unwrap(), text);
        }
    }
}
