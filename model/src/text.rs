//! Decodes text in the encodings that editors and shells produce: Windows puts a byte order mark before UTF-8, and
//! PowerShell writes UTF-16.
//!
//! All code that reads user-written files or request bodies uses this module, so that it accepts the same encodings
//! everywhere.

use std::borrow::Cow;

use thiserror::Error;

/// The number of leading bytes that are needed to detect the encoding.
const DETECTION_BYTES: usize = 4;
/// The byte that the decoder outputs for invalid UTF-16. This byte never occurs in valid UTF-8, so the code that parses
/// the output reports an error at that position.
const INVALID_BYTE: u8 = 0xff;

/// A text encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, which is also assumed if nothing indicates UTF-16.
    Utf8,
    /// Little-endian UTF-16.
    Utf16Le,
    /// Big-endian UTF-16.
    Utf16Be,
}

impl Encoding {
    /// Detects the encoding of a text that starts with `bytes`, and returns it with the length of its byte order mark.
    ///
    /// UTF-16 without a mark is recognized by the zero bytes in its first two characters, which are ASCII in all
    /// supported formats.
    pub fn of(bytes: &[u8]) -> (Self, usize) {
        match bytes {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16Le, 2),
            [0xfe, 0xff, ..] => (Self::Utf16Be, 2),
            [1..=255, 0, 1..=255, 0, ..] => (Self::Utf16Le, 0),
            [0, 1..=255, 0, 1..=255, ..] => (Self::Utf16Be, 0),
            _ => (Self::Utf8, 0),
        }
    }
}

/// A streaming converter to UTF-8 that removes the byte order mark. UTF-8 input is passed through without validation.
#[derive(Debug, Default)]
pub struct Decoder {
    encoding: Option<Encoding>,
    /// Buffered input: the first bytes until the encoding is known, and later an incomplete character.
    buffered: Vec<u8>,
}

impl Decoder {
    /// Converts the next chunk of input.
    pub fn decode<'a>(&mut self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        if let Some(Encoding::Utf8) = self.encoding {
            return Cow::Borrowed(bytes);
        }
        if self.encoding.is_none() && self.buffered.is_empty() && bytes.len() >= DETECTION_BYTES {
            let (encoding, mark) = Encoding::of(bytes);
            self.encoding = Some(encoding);
            return if encoding == Encoding::Utf8 {
                Cow::Borrowed(&bytes[mark..])
            } else {
                self.decode(&bytes[mark..])
            };
        }
        self.buffered.extend_from_slice(bytes);
        Cow::Owned(if self.buffered.len() >= DETECTION_BYTES || self.encoding.is_some() {
            self.take(false)
        } else {
            Vec::new()
        })
    }

    /// Converts the remaining buffered bytes at the end of the input.
    pub fn end(&mut self) -> Vec<u8> {
        self.take(true)
    }

    fn take(&mut self, is_end: bool) -> Vec<u8> {
        let mut bytes = std::mem::take(&mut self.buffered);
        let encoding = *self.encoding.get_or_insert_with(|| {
            let (encoding, mark) = Encoding::of(&bytes);
            bytes.drain(..mark);
            encoding
        });
        let unit = match encoding {
            Encoding::Utf8 => return bytes,
            Encoding::Utf16Le => u16::from_le_bytes,
            Encoding::Utf16Be => u16::from_be_bytes,
        };
        let mut units: Vec<u16> = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
        // Keep a trailing high surrogate in the buffer, because the next chunk may complete it.
        if !is_end && units.last().is_some_and(|last| (0xd800..0xdc00).contains(last)) {
            units.pop();
        }
        let mut text = Vec::with_capacity(bytes.len());
        for found in char::decode_utf16(units.iter().copied()) {
            match found {
                Ok(letter) => text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => text.push(INVALID_BYTE),
            }
        }
        self.buffered = bytes.split_off(units.len() * 2);
        if is_end && !self.buffered.is_empty() {
            text.push(INVALID_BYTE);
        }
        text
    }
}

/// The reason why bytes cannot be decoded as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotText {
    /// The input is neither valid UTF-8 nor valid UTF-16.
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    Encoding {
        /// The number of the first invalid line, starting at 1.
        line: usize,
    },
    /// The input is compressed with gzip.
    #[error("it is compressed: unpack it first, for example with gunzip")]
    Compressed,
}

/// Decodes a complete UTF-8 or UTF-16 text, and removes its byte order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    if is_compressed(bytes) {
        return Err(NotText::Compressed);
    }
    let mut decoder = Decoder::default();
    let mut text = decoder.decode(bytes);
    let rest = decoder.end();
    if !rest.is_empty() {
        text.to_mut().extend_from_slice(&rest);
    }
    let line_of = |text: &[u8], fault: std::str::Utf8Error| NotText::Encoding {
        line: 1 + memchr::memchr_iter(b'\n', &text[..fault.valid_up_to()]).count(),
    };
    match text {
        Cow::Borrowed(text) => std::str::from_utf8(text).map(Cow::Borrowed).map_err(|fault| line_of(text, fault)),
        Cow::Owned(text) => {
            String::from_utf8(text).map(Cow::Owned).map_err(|fault| line_of(fault.as_bytes(), fault.utf8_error()))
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
        let units = |bytes: fn(u16) -> [u8; 2], mark: bool| {
            let mark = mark.then_some(0xfeff);
            mark.into_iter().chain(text.encode_utf16()).flat_map(bytes).collect::<Vec<u8>>()
        };
        vec![
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            units(u16::to_le_bytes, true),
            units(u16::to_be_bytes, true),
            units(u16::to_le_bytes, false),
            units(u16::to_be_bytes, false),
        ]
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
    fn short_texts_are_texts() {
        for text in ["", "1", "{}", "\u{fc}"] {
            assert_eq!(decode(text.as_bytes()).unwrap(), text);
            assert_eq!(decode(&[b"\xef\xbb\xbf", text.as_bytes()].concat()).unwrap(), text);
        }
    }
}
