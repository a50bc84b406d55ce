//! The changes of one range that wait for their commit before they go to the change feed.

use std::collections::VecDeque;

use crate::table::feed::{Feed, Report};

/// It holds no more entries than the range has uncommitted effects, apart from items whose stale window begins.
#[derive(Debug, Default)]
pub(crate) struct Unreported {
    /// The sequence number that each change waits for, and the number of its space.
    changes: VecDeque<(u64, u16, Report)>,
    /// The range has got a new primary, and the changes up to this number were made before.
    unsettled_until: Option<u64>,
}

impl Unreported {
    pub(crate) fn add_change(&mut self, seq: u64, space: u16, report: Report) {
        self.changes.push_back((seq, space, report));
    }

    /// Publishes the changes up to `committed`.
    #[inline(never)]
    pub(crate) fn publish_committed(&mut self, committed: u64, feed: &Feed) {
        let count = self.changes.partition_point(|(seq, ..)| *seq <= committed);
        let has_settled = self.unsettled_until.take_if(|until| *until <= committed).is_some();
        if count > 0 || has_settled {
            feed.publish_reports(self.changes.drain(..count).map(|(.., report)| report), has_settled);
        }
    }

    /// The range has a new primary, which commits the waiting changes and tells this node.
    pub(crate) fn note_new_epoch(&mut self, feed: &Feed) {
        if let Some((seq, ..)) = self.changes.back()
            && self.unsettled_until.replace(*seq).is_none()
        {
            feed.note_unsettled();
        }
    }

    /// This node will never learn whether the waiting changes are committed.
    pub(crate) fn abandon_changes(self, feed: &Feed) {
        if !self.changes.is_empty() {
            feed.break_logs();
        }
        feed.publish_reports(std::iter::empty(), self.unsettled_until.is_some());
    }

    /// Forgets the changes of a space that is cleared before anybody has seen them.
    pub(crate) fn forget_space(&mut self, cleared: u16) {
        self.changes.retain(|(_, space, _)| *space != cleared);
    }
}
