//! Why records go.

use serde::{Deserialize, Serialize};

/// Why a record goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// A client asked.
    Deleted,
    /// Its time is over.
    Expired,
    /// Room was needed.
    Evicted,
    /// A tag or pattern matched.
    Invalidated,
    /// The node lost the range.
    Wiped,
}

impl Reason {
    /// Whether the record would come back after a restart of all nodes if its row were left. A row says when its time is over, and a
    /// disk which ranges its node lost.
    pub(crate) fn needs_row_gone(self) -> bool {
        !matches!(self, Self::Expired | Self::Wiped)
    }

    /// Whether somebody was told that it is gone.
    pub(crate) fn is_told(self) -> bool {
        matches!(self, Self::Deleted | Self::Invalidated)
    }
}
