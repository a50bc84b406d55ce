//! The request of [`Method::ReadNotes`](super::Method::ReadNotes), which is a list of notes.

use serde::{Deserialize, Serialize};

use crate::{config::Backend, ids::NamespaceId};

/// Tells another replica that an item was read just now. Notes affect only eviction and statistics, so they may be lost,
/// and they name the item by its hash alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadNote {
    /// The item's namespace.
    pub namespace: NamespaceId,
    /// The item's backend.
    pub backend: Backend,
    /// The hash of the namespace and key.
    #[serde(with = "postcard::fixint::le")]
    pub hash: u64,
    /// The hit, miss or access count that the note reports.
    pub read: NotedRead,
}

/// The content of a [`ReadNote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotedRead {
    /// The item's access count, in a note from the primary.
    Count(u32),
    /// One read that found the item, in a note to the primary.
    Hit,
    /// One read that found nothing, in a note to the primary.
    Miss,
}
