//! The crate's single openraft type configuration, and aliases for its types. No other crate sees openraft.

use std::io::Cursor;

use ringhold_model::cluster::{Outcome, Proposal};
use serde::{Deserialize, Serialize};

use crate::runtime::Runtime;

openraft::declare_raft_types!(
    /// openraft's type configuration: log entries hold proposals, applying them returns outcomes, and snapshots are
    /// byte buffers.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Applied,
        NodeId = u64,
        Node = Peer,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = Runtime,
);

/// The result of applying one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Applied {
    /// The entry's log index.
    pub(crate) index: u64,
    /// The state machine's outcome, or `None` for Raft's own blank and membership entries.
    pub(crate) outcome: Option<Outcome>,
}

/// A node's data in the Raft membership. Its *current* addresses are in the address book instead. A founding voter's
/// entry has all that the `Form` command needs, so any leader can finish an interrupted formation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Peer {
    /// The `host:port` of the node's internal port when the node was added.
    pub(crate) rpc: String,
    /// The `host:port` of the node's health endpoint when the node was added.
    pub(crate) health: String,
    /// The id of the node's data folder.
    pub(crate) birth: u64,
}

/// A handle to the running openraft instance.
pub(crate) type Raft = openraft::Raft<TypeConfig>;
/// The receiver for the result of a proposal that was passed to Raft.
pub(crate) type Written = tokio::sync::oneshot::Receiver<openraft::raft::ClientWriteResult<TypeConfig>>;
/// An entry of the Raft log.
pub(crate) type Entry = openraft::Entry<TypeConfig>;
/// The id of a log entry: the term and node id of its leader, and its index.
pub(crate) type LogId = openraft::LogId<u64>;
/// A term, the node that was voted for in it, and whether a majority has granted that vote.
pub(crate) type Vote = openraft::Vote<u64>;
/// The error that a store returns to openraft.
pub(crate) type StorageError = openraft::StorageError<u64>;
/// A Raft membership, with the id of the log entry that set it.
pub(crate) type StoredMembership = openraft::StoredMembership<u64, Peer>;
/// A snapshot's metadata: its id, and the last log id and membership that it covers.
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, Peer>;
