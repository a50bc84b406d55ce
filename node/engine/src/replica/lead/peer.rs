//! The replication progress of one member, as its primary tracks it.

use ringhold_model::{cluster::Member, fail_point::FailPoint};

/// The primary's state for one other member of its range.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) member: Member,
    pub(super) is_in_sync: bool,
    /// Whether the member has responded to `Take` or `Begin` in this epoch. Only then is `acked` valid.
    pub(super) has_responded: bool,
    /// Whether `Take` or `Begin` has been sent.
    pub(super) is_handshake_sent: bool,
    /// The sequence number of the last effect that the member has acknowledged.
    pub(super) acked: u64,
    /// The sequence number of the last effect that was sent to the member.
    pub(super) sent: u64,
    /// The highest commit position that was sent to the member.
    pub(super) commit_sent: u64,
    pub(super) fill: Option<FillProgress>,
    pub(super) retiring: Retiring,
    /// Whether sending is paused after a refusal. It resumes at the next timer tick (`Range::nudge`), or when room has
    /// been made at the member.
    pub(super) is_paused: bool,
    /// The number of consecutive `NoRoom` refusals.
    pub(super) refusals: u8,
    /// The sequence number of an edit that the member could not apply, because it lacks the record version that the
    /// edit builds on. That effect is resent as a whole record.
    pub(super) resend_whole: u64,
    /// The number of timer ticks (`Range::nudge`) for which the member has owed a response in this range.
    pub(super) missed_nudges: u8,
    /// The highest value of `missed_nudges` that the member's node has in any range.
    pub(super) missed_nudges_elsewhere: u8,
}

/// The progress of a fill, as the primary tracks it.
#[derive(Clone, Copy, Debug)]
pub(super) struct FillProgress {
    pub(super) start: u64,
    /// The hash at which the next chunk starts, or `None` when all chunks are acknowledged.
    pub(super) cursor: Option<u64>,
    /// Whether a chunk or the digest comparison is in flight.
    pub(super) is_in_flight: bool,
    /// Whether the digests were equal. From then on, the member must acknowledge every effect.
    pub(super) is_complete: bool,
    /// The number of consecutive times that the member's digest of the range differed from the primary's. A mismatch
    /// can be temporary, because one of the two nodes may apply a clear before the other.
    pub(super) mismatches: u8,
}

/// The most digest mismatches that are tolerated before a fill is restarted.
pub(in crate::replica) const MISMATCHES_MAX: u8 = 2;

impl FillProgress {
    pub(super) const fn new(start: u64) -> Self {
        Self { start, cursor: None, is_in_flight: false, is_complete: false, mismatches: 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retiring {
    No,
    Wanted,
    Asked,
    Done,
}

impl Peer {
    pub(super) fn new(member: Member, is_in_sync: bool) -> Self {
        Self {
            member,
            is_in_sync,
            has_responded: false,
            is_handshake_sent: false,
            acked: 0,
            sent: 0,
            commit_sent: 0,
            fill: None,
            retiring: Retiring::No,
            is_paused: false,
            refusals: 0,
            resend_whole: 0,
            missed_nudges: 0,
            missed_nudges_elsewhere: 0,
        }
    }

    pub(super) fn must_acknowledge(&self) -> bool {
        let is_complete = self.fill.is_some_and(|fill| fill.is_complete);
        self.is_in_sync || (is_complete && !FailPoint::CommitWithoutFilledCopy.is_set())
    }

    /// Returns the sequence number after which effects must be kept for this member. Returns `None` if the member has
    /// neither reported its position nor started a fill. No committed effect has to be kept for such a member.
    pub(super) fn needs_after(&self) -> Option<u64> {
        if self.has_responded { Some(self.acked) } else { self.fill.map(|fill| fill.start) }
    }

    /// Returns whether this pending member may be promoted to in-sync (rule C1).
    ///
    /// The member must have every committed effect, including those that were committed before its acknowledgement
    /// became required. Also, the effects up to the fill's `start` must be committed, because they are not in the
    /// member's tail and it could not supply them in a takeover.
    pub(super) fn is_complete(&self, committed: u64) -> bool {
        if FailPoint::PromoteUnfilledCopy.is_set() {
            return self.fill.is_some() && self.has_responded;
        }
        let is_verified = |fill: FillProgress| fill.is_complete && committed >= fill.start;
        self.fill.is_some_and(is_verified) && self.acked >= committed
    }

    /// Resumes sending after the sequence number `acked`.
    pub(super) fn rewind(&mut self, acked: u64) {
        self.acked = acked;
        self.sent = acked;
    }

    /// Treats all in-flight messages as lost, so that they are sent again.
    pub(super) fn forget_sent(&mut self) {
        self.sent = self.acked;
        self.commit_sent = 0;
        self.is_handshake_sent = self.has_responded;
        if self.retiring == Retiring::Asked {
            self.retiring = Retiring::Wanted;
        }
        if let Some(fill) = &mut self.fill {
            fill.is_in_flight = false;
        }
    }
}
