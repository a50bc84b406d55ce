//! The changes of one range that wait for their commit before they are published to the change feed (rule F1).

use std::collections::VecDeque;

use crate::table::feed::{Feed, Report};

/// A range's unpublished changes. Their number is bounded by the range's uncommitted effects, plus the items that enter
/// their stale window.
#[derive(Debug, Default)]
pub(crate) struct Unreported {
    /// The changes, each with the sequence number that it waits for and the number of its space.
    changes: VecDeque<(u64, u16, Report)>,
    /// The sequence number of the last change that was still unpublished when the range's primary changed. This node's
    /// feed index is held back until that change is committed.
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

    /// Holds back the feed index after a change of primary, until the new primary has committed the waiting changes
    /// (rule F2).
    pub(crate) fn note_new_epoch(&mut self, feed: &Feed) {
        if let Some((seq, ..)) = self.changes.back()
            && self.unsettled_until.replace(*seq).is_none()
        {
            feed.note_unsettled();
        }
    }

    /// Discards the unpublished changes, because this node will never learn whether they were committed. If there are
    /// any, the change feed's event logs are dropped too, so that routers notice the gap and reset their listeners
    /// (rule F3).
    pub(crate) fn abandon_changes(self, feed: &Feed) {
        if !self.changes.is_empty() {
            feed.break_logs();
        }
        feed.publish_reports(std::iter::empty(), self.unsettled_until.is_some());
    }

    /// Discards the unpublished changes of a space that has been cleared.
    pub(crate) fn forget_space(&mut self, cleared: u16) {
        self.changes.retain(|(_, space, _)| *space != cleared);
    }
}
