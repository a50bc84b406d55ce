//! The reasons for which records are removed.

use ringhold_model::wire::MissCause;
use serde::{Deserialize, Serialize};

/// The reason for which a record is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// A client deleted it.
    Deleted,
    /// Its TTL ended.
    Expired,
    /// It was evicted to make room.
    Evicted,
    /// It matched an invalidation by tag or pattern.
    Invalidated,
    /// The node stopped being a member of its range.
    Wiped,
}

impl Reason {
    /// Returns the cause of later misses of the key. A wiped record has none, because its key lives on at other nodes.
    pub(crate) fn miss_cause(self) -> Option<MissCause> {
        match self {
            Self::Deleted => Some(MissCause::Deleted),
            Self::Expired => Some(MissCause::Expired),
            Self::Evicted => Some(MissCause::Evicted),
            Self::Invalidated => Some(MissCause::Invalidated),
            Self::Wiped => None,
        }
    }
}
