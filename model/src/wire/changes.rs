//! The change feed between nodes and routers. It needs feature level 3.
//!
//! Each node keeps a log of the changes that it has committed as a primary, for each namespace that has listeners. Every entry has a *stamp*,
//! the [feed index](crate::cluster::ClusterState::feed_index) of a cluster state. Stamps never fall within a log, and a range's former
//! primary uses lower stamps than its successor. So merging all logs by stamp puts the events of each key in order.

use serde::{Deserialize, Serialize};

use crate::{
    Incarnation, OpId, Version,
    config::Backend,
    events::{EventKind, EventNames},
};

/// How long a node holds a read while there is nothing new, in milliseconds.
pub const CHANGES_WAIT_MS: u64 = 500;

/// One committed change. It never contains a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeEvent {
    /// The kind of change.
    pub kind: EventKind,
    /// The keyspace notifications that Redis sends for it. A clear has none.
    pub names: EventNames,
    /// Whether the key was missing before.
    pub is_new: bool,
    /// The backend of the item.
    pub backend: Backend,
    /// The key's text; empty for a clear.
    pub key: Box<str>,
    /// The position of the change in its range's history, which is also the version of a stored item. A clear has its log index as the epoch.
    pub version: Version,
    /// The operation that made the change, if a client did.
    pub origin: Option<OpId>,
}

/// A position in one node's log. Later positions are greater, also across restarts of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogCursor {
    /// The node's process.
    pub run: Incarnation,
    /// The number of the next entry.
    pub offset: u64,
}

impl LogCursor {
    /// The position `count` entries later.
    #[must_use]
    pub const fn after(self, count: u64) -> Self {
        Self { offset: self.offset.saturating_add(count), ..self }
    }
}

/// Reads a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesRequest {
    /// The name of the namespace, which need not exist yet.
    pub namespace: String,
    /// A random number that identifies the reader, so that a node can wait for it before a planned stop.
    pub reader: u64,
    /// The reader has all of this node's entries with lower stamps.
    pub stamp: u64,
    /// The position from which to read.
    pub start: ChangesStart,
}

/// The starting position of a read of a change log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangesStart {
    /// At the end, as soon as every change that commits later is sure to be logged.
    End,
    /// At the cursor if the node still has it, and otherwise at the request's stamp.
    From(Option<LogCursor>),
}

/// Entries of a log. The response is `None` instead if the node no longer has all the entries that were asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesPage {
    /// The position of the first entry.
    pub first: LogCursor,
    /// The entries with their stamps.
    pub entries: Vec<(u64, ChangeEvent)>,
    /// No later entry has a lower stamp.
    pub stamp: u64,
}
