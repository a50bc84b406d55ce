//! Remembers removals, and finds the cause of a miss.
//!
//! Every replica remembers the removals that it applies, so their causes survive a failover. A key's last removal is
//! trusted only if the node has been in sync ever since. Otherwise the key may have come and gone again unseen.

use ringhold_model::{config::Backend, wire::MissCause};

use super::{
    shard::{Shard, Shared},
    space::{Space, SpaceInfo},
};
use crate::records::{PastRemoval, Reason};

/// How long the loss of a range is reported, and counts as the cause of misses.
pub(crate) const LOSS_KEPT_MS: u64 = 3_600_000;

impl Space {
    /// Describes the removal of a record of this space. `ordinal` is the record's generation, and `deadline_ms` its
    /// expiry or 0.
    pub(crate) fn describe_removal(
        &self,
        (ordinal, deadline_ms): (u16, u64),
        cause: MissCause,
        now_ms: u64,
    ) -> PastRemoval {
        let (cause, at_ms, detail) = match ordinal == self.ordinal {
            true => (cause, now_ms, 0),
            false => match self.clear_that_ended(ordinal) {
                Some((generation, at_ms)) => (MissCause::Cleared, at_ms, u32::try_from(generation.0).unwrap_or(0)),
                None => (MissCause::Cleared, now_ms, 0),
            },
        };
        // A record that had expired was missing from then on, whatever has freed it since.
        match (1..=at_ms).contains(&deadline_ms) {
            true => PastRemoval { at_ms: deadline_ms, cause: MissCause::Expired, backend: self.backend, detail: 0 },
            false => PastRemoval { at_ms, cause, backend: self.backend, detail },
        }
    }
}

impl Shard {
    /// Remembers a removal that the range's primary has ordered.
    pub(crate) fn remember_replicated_removal(&mut self, (backend, hash): (Backend, u64), reason: Reason, at_ms: u64) {
        if let Some(cause) = reason.miss_cause() {
            self.removals.remember(hash, PastRemoval { at_ms, cause, backend, detail: 0 });
        }
    }

    /// Counts a read that found no item under its cause.
    #[inline(never)]
    pub(crate) fn count_miss(&mut self, shared: &Shared, (info, hash): (&SpaceInfo, u64), key: &[u8], now_ms: u64) {
        let cause =
            self.explain_miss(shared, (info, hash), key, now_ms).0.map_or(MissCause::Unknown, |last| last.cause);
        self.space(shared, info).misses.0[cause as usize] += 1;
    }

    /// Like [`Self::count_miss`], for a key that is known to have no record, not even a hidden one.
    #[inline]
    pub(crate) fn count_absence(&mut self, shared: &Shared, (info, hash): (&SpaceInfo, u64), now_ms: u64) {
        let cause = self.explain_absence(shared, (info, hash), now_ms).0.map_or(MissCause::Unknown, |last| last.cause);
        self.space(shared, info).misses.0[cause as usize] += 1;
    }

    /// Returns the last removal of a missing key if it is known, and the time since which any removal would be known.
    pub(crate) fn explain_miss(
        &self,
        shared: &Shared,
        (info, hash): (&SpaceInfo, u64),
        key: &[u8],
        now_ms: u64,
    ) -> (Option<PastRemoval>, u64) {
        let (last, reach_ms) = self.explain_absence(shared, (info, hash), now_ms);
        let stored = self.find(info.number, hash, key).map(|at| self.slots.get(at));
        let hidden = stored.filter(|slot| !self.is_live(slot, now_ms)).zip(self.space_at(info.number));
        let hidden = hidden.map(|(slot, space)| {
            space.describe_removal((slot.generation(), slot.deadline_ms()), MissCause::Expired, now_ms)
        });
        (hidden.or(last), reach_ms)
    }

    #[inline]
    fn explain_absence(
        &self,
        shared: &Shared,
        (info, hash): (&SpaceInfo, u64),
        now_ms: u64,
    ) -> (Option<PastRemoval>, u64) {
        let part = &self.parts[self.part_index(shared, hash)];
        let (last, forgotten_ms) = self.removals.last_removal(hash, info.backend);
        let reach_ms = forgotten_ms.max(part.in_sync_since_ms);
        let loss = || {
            let at_ms = part.lost_at_ms.filter(|at_ms| *at_ms >= reach_ms && now_ms < at_ms + LOSS_KEPT_MS)?;
            Some(PastRemoval { at_ms, cause: MissCause::Lost, backend: info.backend, detail: 0 })
        };
        (last.filter(|last| last.at_ms >= part.in_sync_since_ms).or_else(loss), reach_ms)
    }
}
