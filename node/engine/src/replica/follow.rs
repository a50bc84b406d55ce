//! The replica's side of the protocol: checks the primary's messages and advances the range's history.
//!
//! Each message carries the sender's epoch and the receiver's membership id. The receiver catches up to the sender's
//! view before it handles a message. A lower epoch therefore identifies a deposed primary, and a different membership
//! id identifies a membership that has ended (rule S1).

use ringhold_model::{Epoch, MembershipId, NamespaceId, cluster::Member, config::Backend, fail_point::FailPoint};
use serde::{Deserialize, Serialize};

use super::{
    lead::MISMATCHES_MAX,
    range::{Entry, Keyed, Output, Range, Role},
};

/// The highest sequence number. Records store it in 48 bits.
const SEQ_MAX: u64 = (1 << 48) - 1;

/// The reason why a member rejected a message. The sender decides from it where to resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The message does not match the receiver's epoch, membership or role.
    NotMine,
    /// Earlier effects are missing. The sender must resume after `applied`.
    Gap {
        /// The sequence number of the last effect that the receiver has applied.
        applied: u64,
    },
    /// The receiver is still wiping the range's old records. The sender should retry soon.
    Busy,
    /// The next effect or chunk would exceed a limit of the receiver. The sender must order evictions that make room.
    NoRoom {
        /// The sequence number of the last effect that the receiver has applied.
        applied: u64,
        /// The space whose own limit is reached, or `None` if it is the node's limit.
        space: Option<(NamespaceId, Backend)>,
        /// The number of bytes that must be freed.
        bytes: u64,
        /// The number of items that must be freed.
        items: u64,
    },
    /// A chunk or digest does not match the receiver's position in the history or in the fill.
    Misplaced,
    /// The message is malformed or inconsistent.
    Damaged,
    /// An edit builds on a version that the receiver does not have. The sender must send the whole record instead (rule
    /// S2).
    Unfounded {
        /// The sequence number of the last effect that the receiver has applied.
        applied: u64,
    },
}

/// How a replica must handle an effect that it has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// Ignore the effect: it is a duplicate.
    Known,
    /// Apply the effect to the table, then [`Range::push`] it.
    Apply,
    /// Only [`Range::push`] the effect to the tail, and leave the table alone. The fill has not reached the effect's
    /// key yet, so a later chunk will bring the record with this change included.
    Keep,
}

/// The progress of a fill, as the pending member tracks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Filling {
    /// The sequence number after which this replica's history starts.
    start: u64,
    /// The first hash that has not been filled yet, or `None` after the last chunk.
    cursor: Option<u64>,
    /// The number of times that the digests have differed, or `None` once they were equal.
    mismatches: Option<u8>,
}

impl<E: Keyed> Range<E> {
    /// Checks that a message comes from the primary of the current epoch and is addressed to the current membership.
    pub(crate) fn check_sender(&self, epoch: Epoch, membership: MembershipId) -> Result<(), Refusal> {
        let is_mine = self.me.is_some_and(|me| me.is(Member { membership, ..me }));
        let is_fenced = epoch != self.epoch && !FailPoint::AcceptOtherEpochs.is_set();
        if !is_mine || is_fenced || self.role == Role::Primary {
            return Err(Refusal::NotMine);
        }
        // A wipe is deleting the range's old records and would delete new ones too, so refuse messages until it has
        // finished.
        if self.is_wiping() && !FailPoint::AcceptWhileWiping.is_set() { Err(Refusal::Busy) } else { Ok(()) }
    }

    /// Starts a fill: this replica's history starts after sequence number `start`, and the first chunk at the hash
    /// `first`.
    ///
    /// Returns the last applied sequence number, which is `start` unless the message is a duplicate.
    pub fn begin(&mut self, start: u64, first: u64) -> Result<u64, Refusal> {
        if self.role != Role::Pending {
            return Err(Refusal::NotMine);
        }
        // A sequence number this large can only come from a damaged message, and counting on from it could overflow.
        if start > SEQ_MAX {
            return Err(Refusal::Damaged);
        }
        match self.filling {
            // This is a delayed `Begin` of an earlier fill.
            Some(filling) if filling.start > start => return Err(Refusal::NotMine),
            Some(filling) if filling.mismatches > Some(MISMATCHES_MAX) => self.discard_records(),
            Some(filling) if filling.start == start => return Ok(self.applied),
            _ => {}
        }
        let is_empty = self.records() == 0 || self.has_only_retained() || FailPoint::SkipWipe.is_set();
        if (!is_empty || self.is_wiping()) && !FailPoint::AcceptWhileWiping.is_set() {
            self.start_over();
            return Err(Refusal::Busy);
        }
        self.start_over();
        self.applied = start;
        self.filling = Some(Filling { start, cursor: Some(first), mismatches: Some(0) });
        Ok(start)
    }

    /// Decides how to handle effect `seq`, whose key has this `hash`.
    pub fn disposition(&self, seq: u64, hash: u64) -> Result<Disposition, Refusal> {
        let cursor = match (self.role, self.filling) {
            (Role::Pending, None) => return Err(Refusal::NotMine),
            (_, Some(filling)) => filling.cursor,
            (_, None) => None,
        };
        if seq <= self.applied {
            return Ok(Disposition::Known);
        }
        if seq > self.applied + 1 {
            return Err(Refusal::Gap { applied: self.applied });
        }
        // The fill proceeds in hash order. Keys below the cursor have been copied, so their effects must be applied.
        // The other keys will arrive in a later chunk, with this effect included.
        Ok(if cursor.is_some_and(|cursor| hash >= cursor) { Disposition::Keep } else { Disposition::Apply })
    }

    /// Appends the next effect to the tail. The caller has applied it to the table, unless a later chunk will contain
    /// its result.
    ///
    /// # Panics
    /// In debug builds, if the effect's sequence number is not the next one.
    pub fn push(&mut self, entry: Entry<E>) {
        debug_assert_eq!(entry.version.seq, self.applied + 1, "effects are applied in order");
        self.applied = entry.version.seq;
        self.append_to_tail(entry);
    }

    /// Records the primary's notice that all effects up to `committed` are committed.
    pub(crate) fn learn_committed(&mut self, committed: u64, outputs: &mut Vec<Output>) {
        self.commit(committed, outputs);
    }

    /// Checks a chunk that starts at the hash `from` and was read after effect `at`. Returns `true` if it must be
    /// applied, and `false` if it is a duplicate.
    pub(crate) fn expects_chunk(&self, from: u64, at: u64) -> Result<bool, Refusal> {
        let Some(Filling { cursor, .. }) = self.filling else { return Err(Refusal::NotMine) };
        if cursor.is_none_or(|cursor| from < cursor) {
            return Ok(false);
        }
        if self.applied < at {
            return Err(Refusal::Gap { applied: self.applied });
        }
        let is_in_place = self.applied == at || FailPoint::ApplyMisplacedChunks.is_set();
        if cursor == Some(from) && is_in_place { Ok(true) } else { Err(Refusal::Misplaced) }
    }

    /// Advances the fill cursor to `next` after a chunk has been applied. `None` marks the last chunk.
    pub(crate) fn chunk_applied(&mut self, next: Option<u64>) {
        if let Some(filling) = &mut self.filling {
            filling.cursor = next;
        }
        if next.is_none() {
            self.retention.end();
        }
    }

    /// Records the result of a comparison of digests. If they keep differing, the next fill starts with a wipe.
    pub(crate) fn note_comparison(&mut self, is_equal: bool) {
        if let Some(filling) = &mut self.filling {
            filling.mismatches = filling.mismatches.filter(|_| !is_equal).map(|count| count.saturating_add(1));
        }
    }

    /// Returns the hash at which the next chunk starts, or `None` if no chunk is expected.
    pub(crate) fn fill_cursor(&self) -> Option<u64> {
        self.filling.and_then(|filling| filling.cursor)
    }

    /// Returns the effects after `applied`, which a new primary lacks, for its takeover (rule C2).
    ///
    /// Effects that have left the tail are committed, so every in-sync member has them. If the new primary lacks one of
    /// those effects, it cannot be in sync, and its request is refused.
    pub fn promise(&self, applied: u64) -> Result<impl Iterator<Item = &Entry<E>>, Refusal> {
        let is_in_sync = self.role == Role::Copy;
        let is_kept = applied >= self.applied || self.entry(applied + 1).is_some();
        if is_in_sync && is_kept { Ok(self.tail.range(self.index_after(applied)..)) } else { Err(Refusal::NotMine) }
    }

    /// Stops serving reads for the rest of this epoch (rule C3). The replica keeps acknowledging effects.
    pub fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Returns whether this replica has declared that it no longer serves reads.
    pub fn is_retired(&self) -> bool {
        self.is_retired
    }
}
