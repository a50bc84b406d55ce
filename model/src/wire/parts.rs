//! What messages are made of, written and read without serde: for the few that travel most. The bytes are those that serde makes. Inlined
//! into other crates, which call them a dozen times an item.

use crate::ids::{Epoch, Version};

/// The rest of a message. What gives `None` is left to serde.
#[derive(Debug)]
pub struct Parts<'a>(pub &'a [u8]);

impl<'a> Parts<'a> {
    /// A version.
    #[inline]
    pub fn version(&mut self) -> Option<Version> {
        Some(Version { epoch: Epoch(self.number()?), seq: self.number()? })
    }

    /// Takes a small number that has to come next.
    #[inline]
    pub fn is_next(&mut self, number: u8) -> Option<()> {
        (*self.0.split_off_first()? == number).then_some(())
    }

    /// A number.
    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return (shift < 63 || byte <= 1).then_some(value);
            }
        }
        None
    }

    /// A text.
    #[inline]
    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// A byte string.
    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()? as usize;
        self.0.split_off(..length)
    }

    /// What may be missing.
    pub fn optional<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        match self.0.split_off_first()? {
            0 => Some(None),
            1 => read(self).map(Some),
            _ => None,
        }
    }

    /// One of the variants of an enum that have no fields.
    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.number()? as usize).copied()
    }
}

/// Appends a byte string or a text.
#[inline]
pub fn bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a number that may be missing.
#[inline]
pub fn optional(out: &mut Vec<u8>, value: Option<u64>) {
    out.push(u8::from(value.is_some()));
    value.into_iter().for_each(|value| number(out, value));
}

/// Appends a version.
#[inline]
pub fn version(out: &mut Vec<u8>, version: Version) {
    number(out, version.epoch.0);
    number(out, version.seq);
}

/// Appends a number: seven bits a byte, the lowest first; the highest bit says that more follow.
#[inline]
pub fn number(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}
