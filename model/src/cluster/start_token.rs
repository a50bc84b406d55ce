//! The tokens with which a node proves that its data folder is the one from its previous start (rule C8).

use serde::{Deserialize, Serialize};

/// Identifies one start of a node. Two copies of a data folder reach the same boot counts, but draw different tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartToken {
    /// The number of times that the node has started on the folder, including this start.
    pub boot: u64,
    random: u64,
    /// The number of times that the running node has renewed the token. A copy from before a renewal has a lower one.
    renewals: u64,
}

impl StartToken {
    /// Returns whether the token comes from a running node, and not from one that is starting.
    pub(super) const fn is_renewed(self) -> bool {
        self.renewals > 0
    }

    /// Returns whether this token is `other` or a later renewal of it.
    pub(super) const fn covers(self, other: Self) -> bool {
        self.boot == other.boot && self.random == other.random && self.renewals >= other.renewals
    }
}

/// The tokens of the latest starts on one data folder, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starts(Vec<StartToken>);

impl Starts {
    /// The number of tokens that are kept. They take at most 8 kB of a log entry.
    const KEPT: usize = 256;

    /// Adds the token of a new start.
    pub fn push(&mut self, boot: u64, random: u64) {
        self.0.drain(..self.0.len().saturating_sub(Self::KEPT - 1));
        self.0.push(StartToken { boot, random, renewals: 0 });
    }

    /// Sets the number of renewals of the latest token, and returns a list of only that token.
    pub fn renew(&mut self, renewals: u64) -> Self {
        if let Some(latest) = self.0.last_mut() {
            latest.renewals = renewals;
        }
        Self(Vec::from_iter(self.latest()))
    }

    pub(super) fn latest(&self) -> Option<StartToken> {
        self.0.last().copied()
    }

    /// Returns whether `start` was certainly drawn or renewed on another copy of the folder. That is unknown for a start
    /// before the oldest token, so a long crash loop does not condemn a folder.
    pub(super) fn has_missed(&self, start: StartToken) -> bool {
        self.0.first().is_some_and(|oldest| oldest.boot <= start.boot) && !self.0.iter().any(|own| own.covers(start))
    }
}
