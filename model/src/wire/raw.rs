//! Serde helpers that copy byte strings in one step instead of byte by byte. The encoding is the same as that of a
//! `Vec<u8>`.

use std::{borrow::Cow, fmt};

use serde::{
    Deserializer, Serialize, Serializer,
    de::{SeqAccess, Visitor},
};

struct Bytes<'a>(&'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// Serializes a byte string in one step. By default, serde would write each byte separately.
pub fn bytes<B: AsRef<[u8]>, S: Serializer>(bytes: &B, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes.as_ref())
}

/// Serializes an optional byte string in one step.
pub fn optional_bytes<B: AsRef<[u8]>, S: Serializer>(bytes: &Option<B>, serializer: S) -> Result<S::Ok, S::Error> {
    bytes.as_ref().map(|bytes| Bytes(bytes.as_ref())).serialize(serializer)
}

/// Serializes a list of byte strings, each in one step.
pub fn list<S: Serializer>(all: &[&[u8]], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(all.iter().map(|bytes| Bytes(bytes)))
}

/// Reads a byte string with one copy instead of element by element.
pub(super) fn owned_bytes<'de, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Cow<'a, [u8]>, D::Error> {
    deserializer.deserialize_byte_buf(OwnedBytes).map(Cow::Owned)
}

struct OwnedBytes;

impl<'de> Visitor<'de> for OwnedBytes {
    type Value = Vec<u8>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a byte string")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<u8>, A::Error> {
        std::iter::from_fn(|| elements.next_element().transpose()).collect()
    }
}
