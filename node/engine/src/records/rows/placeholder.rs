//! A *placeholder* is the stub of a row that was encrypted with a key that the node lacked when it rebuilt its index.
//!
//! It lets listings, backups and removals find the item. The item's tags are unknown, so every invalidation by tag
//! removes it. A primary that has the key replaces it with a real stub.

use crate::records::Block;

/// The only tag of a placeholder.
pub const PLACEHOLDER_TAG: &str = "\0placeholder";

impl Block {
    /// Returns whether this is a placeholder. A client's item never is, because its tags come with metadata.
    pub fn is_placeholder(&self) -> bool {
        self.is_tagged() && self.metadata().is_none() && self.tags().eq([PLACEHOLDER_TAG])
    }
}
