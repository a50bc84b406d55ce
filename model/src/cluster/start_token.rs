//! The tokens with which a node proves that its data folder is the one from its previous start (rule C8).

use serde::{Deserialize, Serialize};

/// Identifies one start of a node. Two copies of a data folder reach the same boot counts, but draw different tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StartToken {
    /// The number of times that the node has started on the folder, including this start.
    pub boot: u64,
    random: u64,
}

/// The tokens of the latest starts on one data folder, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starts(Vec<StartToken>);

impl Starts {
    /// The number of tokens that are kept. They take at most 5 kB of a log entry.
    const KEPT: usize = 256;

    /// Adds the token of a new start.
    pub fn push(&mut self, boot: u64, random: u64) {
        self.0.drain(..self.0.len().saturating_sub(Self::KEPT - 1));
        self.0.push(StartToken { boot, random });
    }

    pub(super) fn latest(&self) -> Option<StartToken> {
        self.0.last().copied()
    }

    /// Returns whether `start` certainly happened on another copy of the folder. That is unknown for a start before
    /// the oldest token, so a long crash loop does not condemn a folder.
    pub(super) fn has_missed(&self, start: StartToken) -> bool {
        self.0.first().is_some_and(|oldest| oldest.boot <= start.boot) && !self.0.contains(&start)
    }
}
