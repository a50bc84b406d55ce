//! The backup file format, which docs/internals/formats.md specifies.
//!
//! ```text
//! file  = "ringhold backup 1\n"  header  state  items*  end
//!       | "ringhold backup 2\n"  header  state  items*  omissions  end
//! block = kind  length  !length  payload  checksum
//! ```
//!
//! Each checksum covers the previous one, so a changed, missing, repeated or moved block is detected, and a truncated
//! file lacks its end block. Every payload except the header's is compressed, and then encrypted if the header has a
//! wrapped data key.
//!
//! Reading order: this file → `writer` → `reader`.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use ring::{
    aead::{AES_256_GCM, LessSafeKey, UnboundKey},
    digest::{Context, SHA256},
};
use ringhold_model::{config::Backend, omitted::Omitted, wire::DATA_KEY_BYTES};
use serde::{Deserialize, Serialize};

pub(super) use self::{
    reader::{Part, Reader, has_items, summary},
    writer::Writer,
};

/// The first bytes of every backup. The format version and a line feed follow.
pub(in crate::commands) const MAGIC: &str = "ringhold backup ";
const VERSION: u32 = 1;
/// The version of a file with omissions, which older releases must refuse. It replaces [`VERSION`] when the file is
/// finished, so the checksums start from the first line of that version in both cases.
const VERSION_WITH_OMISSIONS: u32 = 2;
/// The size of a block's kind and two length fields, in bytes.
const HEAD_BYTES: usize = 9;
/// The maximum size of a payload in bytes, compressed or not. It is enough for the JSON of the largest item.
const PAYLOAD_BYTES_MAX: usize = 1 << 30;

const HEADER: u8 = b'H';
const STATE: u8 = b'S';
const ITEMS: u8 = b'I';
const OMISSIONS: u8 = b'O';
const END: u8 = b'E';

type Checksum = [u8; 32];

/// The first block, which is never encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    /// The time at which the backup began, in RFC 3339 format.
    pub(super) created_at: String,
    /// The Ringhold release that wrote the backup.
    pub(super) release: String,
    pub(super) encryption: Option<WrappedKey>,
}

/// The file's data key, encrypted with the nodes' encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WrappedKey {
    /// The encrypted data key, in base64.
    pub(super) wrapped_key: String,
    /// The id of the encryption key that wrapped it, or empty if that key has no id.
    pub(super) encryption_key_id: String,
}

/// One namespace on one backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::commands) struct Space {
    #[serde(with = "word")]
    pub(in crate::commands) backend: Backend,
    pub(in crate::commands) namespace: String,
}

impl Space {
    /// Returns the space of the namespace `default` on this backend.
    pub(super) fn of_default(backend: Backend) -> Self {
        Self { backend, namespace: ringhold_model::key::DEFAULT_NAMESPACE.to_owned() }
    }
}

/// The size of one space. The end block lists one for each space with items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpaceSize {
    #[serde(flatten)]
    pub(super) space: Space,
    pub(super) items: u64,
    /// The estimated bytes that count against `max_memory`, not including replicas.
    pub(super) memory: u64,
}

/// The unreadable items of one space, which the backup lacks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Omission {
    #[serde(flatten)]
    pub(super) space: Space,
    #[serde(flatten)]
    pub(super) items: Omitted,
}

/// The key that encrypts the blocks of one file.
pub(super) struct DataKey(LessSafeKey);

impl DataKey {
    pub(super) fn new(bytes: &[u8; DATA_KEY_BYTES]) -> Self {
        Self(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, bytes).expect("the key has the length of AES-256")))
    }
}

impl std::fmt::Display for Space {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "namespace {} on backend {}", self.namespace, self.backend)
    }
}

impl std::fmt::Display for Omission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "in {}, the backup omits {}", self.space, self.items)
    }
}

fn first_line(version: u32) -> String {
    format!("{MAGIC}{version}\n")
}

fn checksum(parts: &[&[u8]]) -> Checksum {
    let mut context = Context::new(&SHA256);
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Binds an encrypted payload to its kind and to everything before it in the file.
fn associated_data(previous: &Checksum, kind: u8) -> Vec<u8> {
    [&previous[..], &[kind]].concat()
}

/// Serialises a backend by its name in the API.
mod word {
    use ringhold_model::config::Backend;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(super) fn serialize<S: Serializer>(backend: &Backend, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(backend.as_str())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Backend, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
