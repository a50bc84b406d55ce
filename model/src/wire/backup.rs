//! The calls that backups and restores make to a node.

use serde::{Deserialize, Serialize};

/// Length of the key that encrypts one backup file, in bytes.
pub const DATA_KEY_BYTES: usize = 32;

/// The request of [`Method::DataKey`](super::Method::DataKey). The response is a `Vec<u8>` with the wrapped or
/// unwrapped key.
///
/// Each backup file is encrypted with its own data key, which the file stores wrapped with the nodes' encryption key.
/// So the encryption key never leaves the nodes. This type has no `Debug`, because it holds a secret.
#[derive(Clone, Serialize, Deserialize)]
pub enum DataKeyRequest {
    /// Encrypt a data key with the node's first encryption key.
    Wrap([u8; DATA_KEY_BYTES]),
    /// Decrypt a wrapped data key with any of the node's encryption keys.
    Unwrap(Vec<u8>),
}

/// The request of [`Method::ForeignRows`](super::Method::ForeignRows). The response is a `Vec<Backend>` with the shared
/// backends that hold rows which another cluster wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignRowsRequest {
    /// The name of the namespace, which need not exist in this cluster.
    pub namespace: String,
}
