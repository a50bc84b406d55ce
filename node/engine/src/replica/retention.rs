//! Decides whether a range's records are wiped or retained when its history ends (rule C9, decision 33).
//!
//! Retained records stay in the table. They are never served, because the node has no role in the range or is a pending
//! member. During a fill, only the records from the cursor on are still retained.

use ringhold_model::fail_point::FailPoint;

use super::range::{Keyed, Range};

/// A range's state with regard to retained records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Retention {
    /// Whether the node expects to get a replica of the range again.
    is_allowed: bool,
    /// Whether the table may have retained records of the range. A wipe then frees only those that cannot be reused.
    is_active: bool,
    /// Whether a check of the retained records has failed, so that no more of them are reused.
    is_doubted: bool,
}

impl Retention {
    pub(super) const fn end(&mut self) {
        (self.is_active, self.is_doubted) = (false, false);
    }
}

impl<E: Keyed> Range<E> {
    /// Sets whether records are retained from now on. If not, it discards those that no fill is using.
    pub(crate) fn allow_retention(&mut self, is_allowed: bool) {
        self.retention.is_allowed = is_allowed;
        if !is_allowed && self.has_only_retained() {
            self.discard_records();
        }
    }

    /// Returns whether the table may have retained records of the range.
    pub(crate) const fn has_retained(&self) -> bool {
        self.retention.is_active
    }

    /// Returns whether the range has retained records and no fill has begun, so that any of its records may be freed.
    pub(crate) const fn has_only_retained(&self) -> bool {
        self.retention.is_active && self.filling.is_none()
    }

    /// Returns whether the fill may reuse retained records.
    pub(crate) const fn may_reuse(&self) -> bool {
        self.retention.is_active && !self.retention.is_doubted
    }

    /// Makes the rest of the fill replace all retained records.
    pub(crate) const fn doubt_retained(&mut self) {
        self.retention.is_doubted = true;
    }

    /// Marks the records that were loaded for a range without a membership as retained.
    pub(crate) fn retain_loaded(&mut self) {
        self.retention.is_active = self.records() > 0;
    }

    /// Records that a wipe has passed over the whole range. If records are retained, that ends it.
    pub(crate) fn finish_wipe_pass(&mut self) {
        self.is_wiping &= !self.retention.is_active;
    }

    /// Starts a wipe of all records, including retained ones.
    pub(super) fn discard_records(&mut self) {
        self.retention.end();
        self.is_wiping = self.records() > 0 && !FailPoint::SkipWipe.is_set();
    }

    /// Starts the wipe for a history that ends. It retains the reusable records, unless they are being discarded.
    pub(super) fn start_wipe(&mut self) {
        let Retention { is_allowed, is_active, is_doubted } = self.retention;
        let is_discarding = self.is_wiping && !is_active;
        // Verifying the records would hide the faults of these fail points.
        let tests_wipes = FailPoint::SkipWipe.is_set() || FailPoint::AcceptWhileWiping.is_set();
        if !is_allowed || is_doubted || is_discarding || self.records() == 0 || tests_wipes {
            self.discard_records();
        } else if !self.has_only_retained() {
            (self.retention.is_active, self.is_wiping) = (true, true);
        }
    }
}
