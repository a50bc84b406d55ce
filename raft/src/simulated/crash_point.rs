//! The moments around the writes of the Raft store at which a simulated node can be killed.

/// One kind of write, and whether the process dies before or after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    /// The kind of write.
    pub write: StoreWrite,
    /// Whether the process dies before or after the write.
    pub moment: Moment,
}

/// Every kind of write that the Raft store makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreWrite {
    /// Entries are appended.
    Append,
    /// Conflicting entries are removed from the end of the log.
    Truncate,
    /// Entries are removed from the start of the log.
    Purge,
    /// A vote is stored.
    Vote,
    /// The commit marker is stored.
    Committed,
    /// A snapshot of the node's own state is stored.
    OwnSnapshot,
    /// A snapshot that the leader has sent is stored.
    LeadersSnapshot,
}

/// The time of a crash, relative to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The write is lost, and so is every earlier write that was not synced.
    Before,
    /// The write is on disk, but the process never learns that.
    After,
}

impl CrashPoint {
    /// Returns the crash points before and after every kind of write.
    pub fn all() -> Vec<Self> {
        use StoreWrite::{Append, Committed, LeadersSnapshot, OwnSnapshot, Purge, Truncate, Vote};
        let writes = [LeadersSnapshot, OwnSnapshot, Purge, Truncate, Vote, Append, Committed];
        writes
            .into_iter()
            .flat_map(|write| [Moment::Before, Moment::After].map(|moment| Self { write, moment }))
            .collect()
    }
}
