//! Write-behind status: the queues of unwritten items, and the dead letters, which are items that a backend rejected.

use serde::{Deserialize, Serialize};

use crate::{config::Backend, ids::NamespaceId};

/// A request for a node's write-behind status, with an optional action on its dead letters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BehindRequest {
    /// The namespace whose dead letters the action applies to.
    pub namespace: NamespaceId,
    /// The action on the dead letters.
    pub letters: Letters,
}

/// An action on dead letters, which are write-behind items that a backend rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Letters {
    /// Leaves the dead letters unchanged and lists none.
    Leave,
    /// Lists the dead letters.
    List {
        /// The maximum number of dead letters to return.
        max: u32,
    },
    /// Retries writing the dead letters to their backend.
    Replay {
        /// The key to retry, or `None` for all dead letters.
        key: Option<String>,
    },
    /// Removes the rejected items from the cache.
    Drop {
        /// The key to remove, or `None` for all dead letters.
        key: Option<String>,
    },
}

/// The response to a [`BehindRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BehindReply {
    /// One queue for each backend that uses or has used write-behind, covering all namespaces.
    pub queues: Vec<BehindQueue>,
    /// The dead letters that were requested, sorted by key.
    pub letters: Vec<DeadLetter>,
    /// The number of dead letters that were retried or removed.
    pub done: u64,
}

/// The status of one backend's write-behind queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BehindQueue {
    /// The backend that the queue writes to.
    pub backend: Backend,
    /// The number of items whose latest value is not in the backend yet, in ranges of which the node is the primary.
    pub waiting: u64,
    /// The time for which the oldest of these items has waited, in milliseconds.
    pub oldest_ms: u64,
    /// The number of rows written to the backend since the node started.
    pub written: u64,
    /// The number of retries after the backend failed to respond.
    pub retries: u64,
    /// The number of items that the backend rejects.
    pub dead_letters: u64,
}

impl BehindQueue {
    /// Merges another node's status for the same backend into this one.
    pub fn add(&mut self, other: &Self) {
        self.waiting += other.waiting;
        self.oldest_ms = self.oldest_ms.max(other.oldest_ms);
        self.written += other.written;
        self.retries += other.retries;
        self.dead_letters += other.dead_letters;
    }
}

/// A write-behind item that its backend rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// The backend of the item.
    pub backend: Backend,
    /// The item's key.
    pub key: String,
    /// The size of the item's value, in bytes.
    pub bytes: u64,
    /// The backend's most recent error message.
    pub reason: String,
    /// The number of attempts to write the item.
    pub attempts: u32,
    /// The Unix time of the first rejection, in milliseconds.
    pub since_ms: u64,
    /// Whether automatic retries have stopped.
    pub is_given_up: bool,
}
