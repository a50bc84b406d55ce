//! The messages of the change feed between nodes and routers.
//!
//! For each namespace that has listeners, a node keeps a log of the changes that it has committed as a primary. Every
//! entry has a [feed index](crate::cluster::ClusterState::feed_index), which the fields here call `stamp`. Feed indexes
//! never decrease within a log, and a range's former primary uses lower ones than its successor. So merging all logs by
//! feed index puts the events of each key in order (rule F2).

use serde::{Deserialize, Serialize};

use crate::{
    Incarnation, OpId, Version,
    config::Backend,
    events::{EventKind, EventNames},
};

/// The timeout of a long poll for new log entries, in milliseconds.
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
    /// The item's key, which is empty for a clear.
    pub key: Box<str>,
    /// The position of the change in its range's history. If the change stored an item, this is that item's version.
    /// For a clear, the epoch field holds the clear's Raft log index.
    pub version: Version,
    /// The operation that made the change, if a client did.
    pub origin: Option<OpId>,
}

/// A position in one node's log. Later positions are greater, also across restarts of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogCursor {
    /// The node's incarnation.
    pub run: Incarnation,
    /// The number of the next entry.
    pub offset: u64,
}

impl LogCursor {
    /// Returns the position `count` entries later.
    #[must_use]
    pub const fn after(self, count: u64) -> Self {
        Self { offset: self.offset.saturating_add(count), ..self }
    }
}

/// A request to read a node's change log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesRequest {
    /// The name of the namespace, which need not exist yet.
    pub namespace: String,
    /// A random id of the reader. Before a planned stop, the node waits for each reader to fetch the remaining entries.
    pub reader: u64,
    /// A feed index below which the reader already has all of this node's entries.
    pub stamp: u64,
    /// The position from which to read.
    pub start: ChangesStart,
}

/// The starting position of a read of a change log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangesStart {
    /// Starts at the end of the log. The node responds once it can guarantee that it will log every later commit.
    End,
    /// Starts at the cursor if the node still has that position, and otherwise at the request's feed index (`stamp`).
    From(Option<LogCursor>),
}

/// A page of a node's change log. The response is `None` instead if the node has already discarded some of the
/// requested entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesPage {
    /// The position of the first entry.
    pub first: LogCursor,
    /// The events, each with its feed index.
    pub entries: Vec<(u64, ChangeEvent)>,
    /// A lower bound on the feed index of all entries that follow this page, including those that are not logged yet.
    pub stamp: u64,
}
