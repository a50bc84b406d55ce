//! The primitives of the postcard encoding, for the hand-written codecs of the most frequent messages.
//!
//! They produce exactly the same bytes as serde. They are always inlined, because other crates call them about a dozen
//! times per item.

use crate::{
    ids::{Epoch, Version},
    text,
};

/// A cursor over the undecoded rest of a message. If a method returns `None`, the caller falls back to serde.
#[derive(Debug)]
pub struct Parts<'a>(pub &'a [u8]);

impl<'a> Parts<'a> {
    /// Reads a version.
    #[inline(always)]
    pub fn version(&mut self) -> Option<Version> {
        Some(Version { epoch: Epoch(self.number()?), seq: self.number()? })
    }

    /// Reads one byte, and returns `None` unless it equals `number`.
    #[inline(always)]
    pub fn is_next(&mut self, number: u8) -> Option<()> {
        (*self.0.split_off_first()? == number).then_some(())
    }

    /// Reads a varint.
    #[inline(always)]
    pub fn number(&mut self) -> Option<u64> {
        let (value, length) = match *self.0 {
            [small @ ..0x80, ..] => (small.into(), 1),
            [low, high @ ..0x80, ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, 2),
            _ => read_long(self.0),
        };
        self.0 = self.0.get(length..)?;
        Some(value)
    }

    /// Reads a boolean.
    #[inline(always)]
    pub fn flag(&mut self) -> Option<bool> {
        self.one_of(&[false, true])
    }

    /// Reads a length-prefixed UTF-8 string.
    #[inline(always)]
    pub fn text(&mut self) -> Option<&'a str> {
        text::utf8(self.bytes()?)
    }

    /// Reads a length-prefixed byte string.
    #[inline(always)]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()? as usize;
        self.0.split_off(..length)
    }

    /// Reads an `Option`, using `read` for its content.
    #[inline(always)]
    pub fn optional<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        match self.0.split_off_first()? {
            0 => Some(None),
            1 => read(self).map(Some),
            _ => None,
        }
    }

    /// Reads a variant of a fieldless enum. `all` lists its variants in order, and may have at most 128.
    #[inline(always)]
    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        all.get(usize::from(*self.0.split_off_first()?)).copied()
    }
}

/// Appends a length-prefixed byte string, which is also the encoding of a `str`.
#[inline(always)]
pub fn bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    number(out, bytes.len() as u64);
    append(out, bytes);
}

/// Appends raw bytes. If the buffer must grow, this reserves a little extra capacity. Otherwise the few bytes that
/// follow a large value would double the buffer and copy the value again.
#[inline(always)]
pub fn append(out: &mut Vec<u8>, bytes: &[u8]) {
    if out.capacity() - out.len() < bytes.len() {
        out.reserve(bytes.len() + bytes.len() / 64);
    }
    out.extend_from_slice(bytes);
}

/// Appends an `Option<u64>`.
#[inline(always)]
pub fn optional(out: &mut Vec<u8>, value: Option<u64>) {
    out.push(u8::from(value.is_some()));
    value.into_iter().for_each(|value| number(out, value));
}

/// Appends a version.
#[inline(always)]
pub fn version(out: &mut Vec<u8>, version: Version) {
    number(out, version.epoch.0);
    number(out, version.seq);
}

/// Appends a varint: seven bits per byte, least significant first, with the top bit set on every byte but the last.
#[inline(always)]
pub fn number(out: &mut Vec<u8>, value: u64) {
    match value {
        ..0x80 => out.push(value as u8),
        0x80..0x4000 => out.extend_from_slice(&[value as u8 | 0x80, (value >> 7) as u8]),
        0x4000..0x1000_0000 => write_medium(out, value as u32),
        _ => write_long(out, value),
    }
}

/// The maximum length of a varint, in bytes.
const NUMBER_BYTES_MAX: usize = 10;
/// The continuation bits of eight varint bytes.
const CONTINUATION_BITS: u64 = 0x8080_8080_8080_8080;

/// Appends a varint of three or four bytes, which covers TTLs and most counts.
fn write_medium(out: &mut Vec<u8>, value: u32) {
    let word = value & 0x3fff | (value & 0x0fff_c000) << 2;
    let word = word & 0x007f_007f | (word & 0x3f80_3f80) << 1;
    let has_fourth = u32::from(value >= 1 << 21);
    let end = out.len() + 3 + has_fourth as usize;
    out.extend_from_slice(&(word | 0x8080 | has_fourth << 23).to_le_bytes());
    out.truncate(end);
}

/// Appends a varint of five to ten bytes, encoding eight bytes at once. This case is worth optimizing, because hashes
/// and timestamps are this long and make up most of an item's overhead.
fn write_long(out: &mut Vec<u8>, value: u64) {
    let length = (value.ilog2() / 7 + 1) as usize;
    let word = value & 0x0fff_ffff | (value & 0x00ff_ffff_f000_0000) << 4;
    let word = word & 0x0000_3fff_0000_3fff | (word & 0x0fff_c000_0fff_c000) << 2;
    let word = word & 0x007f_007f_007f_007f | (word & 0x3f80_3f80_3f80_3f80) << 1;
    let more = if length > 8 { CONTINUATION_BITS } else { CONTINUATION_BITS >> (8 * (9 - length)) };
    // The ninth byte is simply the value's top eight bits: bit 63 doubles as its continuation bit, because a tenth byte
    // is needed exactly when that bit is set. The tenth byte is then always 1, which is the `0x100`.
    let all = u128::from(word | more) | u128::from(value >> 56 | 0x100) << 64;
    let end = out.len() + length;
    out.extend_from_slice(&all.to_le_bytes());
    out.truncate(end);
}

/// Decodes the varint at the start of `bytes`, and returns its value and length. The length is `usize::MAX` if the
/// varint is invalid.
fn read_long(bytes: &[u8]) -> (u64, usize) {
    let Some(&[ref low @ .., ninth, tenth]) = bytes.first_chunk::<NUMBER_BYTES_MAX>() else {
        return read_near_end(bytes);
    };
    let word = u64::from_le_bytes(*low);
    let ends = !word & CONTINUATION_BITS;
    let word = word & (ends ^ ends.wrapping_sub(1));
    let word = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
    let word = word & 0x0000_3fff_0000_3fff | (word & 0x3fff_0000_3fff_0000) >> 2;
    let value = word & 0x0fff_ffff | (word & 0x0fff_ffff_0000_0000) >> 4;
    if ends != 0 {
        return (value, ends.trailing_zeros() as usize / 8 + 1);
    }
    // Half of all 64-bit hashes need ten bytes as a varint, so a branch on `has_tenth` would often be mispredicted.
    let has_tenth = ninth >> 7;
    let top = tenth * has_tenth;
    let length = if top > 1 { usize::MAX } else { 9 + usize::from(has_tenth) };
    (value | u64::from(ninth & 0x7f) << 56 | u64::from(top) << 63, length)
}

/// Like `read_long`, for an input of fewer than ten bytes, in which a varint cannot overflow.
#[cold]
fn read_near_end(bytes: &[u8]) -> (u64, usize) {
    let Some(last) = bytes.iter().position(|byte| *byte < 0x80) else { return (0, usize::MAX) };
    (bytes[..=last].iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)), last + 1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::{decode_next, encode};

    #[test]
    fn numbers_of_every_length_are_written_and_read_as_serde_does() {
        for value in (0..64).flat_map(|bit| [(1 << bit) - 1, 1 << bit, u64::MAX >> bit, 0xa5c3_9e17_5b2d_f068 >> bit]) {
            let mut out = b"before".to_vec();
            number(&mut out, value);
            assert_eq!(out[6..], encode(&value).unwrap());
            for after in [&[][..], &[0xff; 12]] {
                let message = [&out[6..], after].concat();
                let mut parts = Parts(&message);
                assert_eq!((parts.number(), parts.0), (Some(value), after));
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        #[test]
        fn any_bytes_are_a_number_when_serde_says_so(
            bytes in prop::collection::vec(prop_oneof![8 => 0x80..=0xff_u8, 1 => 0..3_u8, 1 => any::<u8>()], 0..13),
        ) {
            let mut parts = Parts(&bytes);
            prop_assert_eq!(parts.number().map(|number| (number, parts.0)), decode_next::<u64>(&bytes).ok());
        }
    }
}
