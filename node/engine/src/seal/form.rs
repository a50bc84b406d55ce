//! The binary format of a sealed value.
//!
//! ```text
//! | marker 1 | flags 1 | plaintext length 4 | checksum 8                   | compressed text     |  compressed only
//! | marker 1 | flags 1 | plaintext length 4 | key fingerprint 4 | nonce 12 | ciphertext | tag 16 |  encrypted
//! ```
//!
//! A value that is compressed with a dictionary has the shorter header that `dictionary` describes.

use super::sealer::Unsealable;

/// The first byte of a sealed value. No JSON text or stub starts with it, or with a byte that differs from it in one
/// bit.
pub(super) const MARK: u8 = 0x0e;
/// The size of the header that all sealed values have.
pub(super) const HEAD_BYTES: usize = 6;
/// The maximum plaintext length. It covers the largest value that a config can allow, plus the item's attributes, which
/// a row stores with the value.
pub(super) const PLAIN_BYTES_MAX: usize = 65 << 20;

const COMPRESSED: u8 = 1;
const ENCRYPTED: u8 = 2;
/// The flags of a value that is compressed with a dictionary. It is never encrypted.
pub(super) const DICTIONARY: u8 = 4;

/// The unencrypted header of a sealed value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) is_compressed: bool,
    pub(super) is_encrypted: bool,
    pub(super) plain_bytes: u32,
}

impl Head {
    pub(super) fn to_bytes(self) -> [u8; HEAD_BYTES] {
        let how = u8::from(self.is_compressed) * COMPRESSED + u8::from(self.is_encrypted) * ENCRYPTED;
        let [a, b, c, d] = self.plain_bytes.to_le_bytes();
        [MARK, how, a, b, c, d]
    }

    pub(super) fn read(value: &[u8]) -> Result<Self, Unsealable> {
        let (&[MARK, how @ 1..=3, a, b, c, d], _) = value.split_first_chunk().ok_or(Unsealable::Damaged)? else {
            return Err(Unsealable::Damaged);
        };
        Ok(Self {
            is_compressed: how & COMPRESSED != 0,
            is_encrypted: how & ENCRYPTED != 0,
            plain_bytes: u32::from_le_bytes([a, b, c, d]),
        })
    }
}

/// Whether the bytes start like JSON text, which a sealed value never does.
#[inline]
pub fn is_plain(value: &[u8]) -> bool {
    matches!(value.first(), Some(b'"' | b'{' | b'[' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n'))
}

/// Returns the plaintext length of a sealed value, or `None` if it is not sealed.
#[inline]
pub fn plain_bytes(value: &[u8]) -> Option<u64> {
    match *value {
        [MARK, DICTIONARY, low, high, ..] => Some(u16::from_le_bytes([low, high]).into()),
        [MARK, ..] => Head::read(value).ok().map(|head| head.plain_bytes.into()),
        _ => None,
    }
}

/// Returns the fingerprint of the key that encrypted a sealed value, or `None` if the value is not encrypted.
pub fn key_fingerprint(value: &[u8]) -> Option<u32> {
    Head::read(value).ok().filter(|head| head.is_encrypted)?;
    value[HEAD_BYTES..].first_chunk().copied().map(u32::from_le_bytes)
}
