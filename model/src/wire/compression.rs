//! The messages of `Method::Compression`. They contain only figures, never a dictionary or a value.

use serde::{Deserialize, Serialize};

use crate::ids::NamespaceId;

/// Asks a node about the compression of one namespace's values in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompressionRequest {
    /// The namespace to report on.
    pub namespace: NamespaceId,
    /// Whether to train a dictionary on a sample, which takes about a tenth of a second.
    pub with_estimate: bool,
}

impl CompressionRequest {
    /// Creates a request.
    pub const fn new(namespace: NamespaceId, with_estimate: bool) -> Self {
        Self { namespace, with_estimate }
    }
}

/// One node's report on the compression of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompressionReply {
    /// Whether the node compresses new values with a dictionary.
    pub has_dictionary: bool,
    /// The number of the namespace's dictionaries in the node's memory.
    pub dictionaries: u64,
    /// The memory that those dictionaries take, in bytes.
    pub dictionary_bytes: u64,
    /// The namespace's items on the node, including replicas.
    pub items: u64,
    /// The memory of those items in bytes.
    pub bytes: u64,
    /// The node's item limit for the namespace, or 0 for none.
    pub max_items: u64,
    /// The node's memory limit for the namespace in bytes, or 0 for none.
    pub max_memory: u64,
    /// The memory in bytes that the items would take with a new dictionary, including that dictionary. It is `None` if no
    /// estimate was requested, or if too few values are suitable.
    pub estimated_bytes: Option<u64>,
}
