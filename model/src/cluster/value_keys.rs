//! The keys with which nodes encrypt values. The cluster state has only their ids and fingerprints, never the key
//! material.

use serde::{Deserialize, Serialize};

/// The maximum number of encryption keys of one node.
pub const VALUE_KEYS_MAX: usize = 16;
/// The maximum length of an encryption key's id, in bytes.
pub const VALUE_KEY_ID_BYTES_MAX: usize = 32;

/// The public description of an encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueKey {
    /// The name that the operator gave the key, which may be empty.
    pub id: String,
    /// A fingerprint of the key material. Equal keys have equal fingerprints, and the key cannot be derived from it.
    pub mark: u32,
}

/// The encryption keys of one process of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueKeys {
    /// The node's start count (`Node::boot`), which identifies the process.
    pub boot: u64,
    /// The keys. The first one encrypts, and all of them can decrypt.
    pub keys: Vec<ValueKey>,
}
