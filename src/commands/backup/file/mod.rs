//! The backup file, which docs/backup.md specifies.
//!
//! ```text
//! file  = "ringhold backup 1\n"  header  state  items*  end
//! block = kind  length  !length  payload  checksum
//! ```
//!
//! Each checksum covers the one before it, so a block that is changed, missing, repeated or moved is noticed, and a cut file lacks its end
//! block. Every payload but the header's is compressed, and then encrypted if the header has a wrapped data key.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use ring::{
    aead::{AES_256_GCM, LessSafeKey, UnboundKey},
    digest::{Context, SHA256},
};
use ringhold_model::{config::Backend, wire::DATA_KEY_BYTES};
use serde::{Deserialize, Serialize};

pub(super) use self::{
    reader::{Part, Reader},
    writer::Writer,
};

/// The first bytes of every backup. The format version and a line feed follow.
pub(in crate::commands) const MAGIC: &str = "ringhold backup ";
const VERSION: u32 = 1;
/// Bytes of a block before its payload.
const HEAD_BYTES: usize = 9;
/// Largest payload, compressed or not. It leaves room for the JSON of the largest item.
const PAYLOAD_BYTES_MAX: usize = 1 << 30;

const HEADER: u8 = b'H';
const STATE: u8 = b'S';
const ITEMS: u8 = b'I';
const END: u8 = b'E';

type Checksum = [u8; 32];

/// The first block, which is never encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    /// When the backup began, as in RFC 3339.
    pub(super) created_at: String,
    /// The release that wrote it.
    pub(super) release: String,
    pub(super) encryption: Option<WrappedKey>,
}

/// The file's data key, encrypted with the nodes' encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WrappedKey {
    /// In base64.
    pub(super) wrapped_key: String,
    /// Empty if the encryption key has no id.
    pub(super) encryption_key_id: String,
}

/// One namespace on one backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Space {
    #[serde(with = "word")]
    pub(super) backend: Backend,
    pub(super) namespace: String,
}

impl Space {
    /// The namespace `default` on this backend.
    pub(super) fn of_default(backend: Backend) -> Self {
        Self { backend, namespace: ringhold_model::key::DEFAULT_NAMESPACE.to_owned() }
    }
}

/// How much a space holds. The end block lists one for each space with items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpaceSize {
    #[serde(flatten)]
    pub(super) space: Space,
    pub(super) items: u64,
    /// Bytes that count against `max_memory`, without replicas; an estimate.
    pub(super) memory: u64,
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

fn checksum(parts: &[&[u8]]) -> Checksum {
    let mut context = Context::new(&SHA256);
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Binds an encrypted payload to its kind and to everything before it in the file.
fn associated_data(previous: &Checksum, kind: u8) -> Vec<u8> {
    [&previous[..], &[kind]].concat()
}

/// Writes a backend as the API spells it.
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
