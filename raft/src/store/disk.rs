//! The trait that a storage engine implements to hold the Raft log.

use super::StoreError;

/// The size limit of an encoded log entry, in bytes. sled writes pages that exceed a quarter of a segment to separate
/// files, which it never syncs. With this limit and segments of 8 MiB, no page grows that large.
pub const ENTRY_BYTES_MAX: usize = 64 << 10;

/// The size limit of an encoded membership entry, in bytes. It fits the addresses of thousands of nodes. It can be
/// higher than [`ENTRY_BYTES_MAX`] because such entries are rare, so no sled page holds several of them.
pub const MEMBERSHIP_BYTES_MAX: usize = 512 << 10;

/// One log entry as the engine stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The entry's log index.
    pub index: u64,
    /// The encoded entry with its checksum, which is opaque to the engine.
    pub bytes: Vec<u8>,
}

/// The keys of the metadata values that are stored alongside the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meta {
    /// The node's last vote.
    Vote,
    /// The last log id that is known to be committed. It may lag behind the real commit position.
    Committed,
    /// The last purged log id.
    Purged,
    /// The vote floor: the id of the log's last entry before the log was rewound, if it ever was.
    VoteFloor,
    /// The number of syncs so far, which shows whether the log has lost one.
    Syncs,
}

impl Meta {
    /// Returns the key under which the value is stored.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Vote => "vote",
            Self::Committed => "committed",
            Self::Purged => "purged",
            Self::VoteFloor => "vote-floor",
            Self::Syncs => "syncs",
        }
    }
}

/// Blocking storage for the Raft log and its metadata. Writes are visible to reads at once, keep their order, and are
/// durable once a later [`LogDisk::sync`] has returned.
pub trait LogDisk: Send + Sync + 'static {
    /// Appends records atomically.
    fn append(&self, records: Vec<Record>) -> Result<(), StoreError>;
    /// Removes all records from `since` on, highest first or atomically, so that a crash leaves no hole.
    fn truncate(&self, since: u64) -> Result<(), StoreError>;
    /// Removes all records up to and including `upto`, lowest first or atomically.
    fn purge(&self, upto: u64) -> Result<(), StoreError>;
    /// Returns the records in `from..to` in order. It stops at `entries_max` records, or after the record that brings
    /// the total size to `bytes_max`.
    fn read(&self, from: u64, to: u64, entries_max: usize, bytes_max: usize) -> Result<Vec<Record>, StoreError>;
    /// Returns the record with the highest index.
    fn last(&self) -> Result<Option<Record>, StoreError>;
    /// Stores a metadata value.
    fn put_meta(&self, meta: Meta, bytes: Vec<u8>) -> Result<(), StoreError>;
    /// Removes a metadata value. A node needs this only to start after a crash during the installation of its first
    /// snapshot. The default implementation fails, and so does that start.
    fn remove_meta(&self, meta: Meta) -> Result<(), StoreError> {
        let message = format!("this storage engine does not implement `remove_meta`, so `{}` stays", meta.key());
        Err(StoreError::Engine { action: "remove a metadata value", message })
    }
    /// Reads a metadata value.
    fn meta(&self, meta: Meta) -> Result<Option<Vec<u8>>, StoreError>;
    /// Makes all earlier writes durable, even against a loss of power. Only one thread calls it.
    fn sync(&self) -> Result<(), StoreError>;
}
