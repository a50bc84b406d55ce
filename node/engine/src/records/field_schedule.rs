//! The hashes of a shard whose fields have deadlines, ordered by the Unix time at which each must be visited next.
//!
//! A hash orders its own deadlines, so it needs only one entry here. The timing wheel cannot hold that entry, because a
//! slot has links for one position in the wheel, which the key's own TTL takes.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct FieldSchedule {
    by_time: BTreeSet<(u64, u32)>,
    by_slot: BTreeMap<u32, u64>,
    /// The Unix time until which the shard may keep a hash whose expired fields could not be removed.
    deferred_until_ms: u64,
}

impl FieldSchedule {
    /// Schedules a visit of a slot, replacing any earlier plan for it.
    pub(crate) fn insert(&mut self, at: u32, wall_ms: u64) {
        self.remove(at);
        self.by_slot.insert(at, wall_ms);
        self.by_time.insert((wall_ms, at));
    }

    /// Schedules another visit of a slot whose expired fields cannot be removed yet.
    pub(crate) fn defer(&mut self, at: u32, until_ms: u64) {
        self.insert(at, until_ms);
        self.deferred_until_ms = self.deferred_until_ms.max(until_ms);
    }

    /// Cancels the visit of a slot, if one is scheduled.
    pub(crate) fn remove(&mut self, at: u32) {
        if let Some(wall_ms) = self.by_slot.remove(&at) {
            self.by_time.remove(&(wall_ms, at));
        }
    }

    /// Transfers a scheduled visit to the slot to which its hash has moved.
    pub(crate) fn renumber(&mut self, from: u32, to: u32) {
        if let Some(&wall_ms) = self.by_slot.get(&from) {
            self.remove(from);
            self.insert(to, wall_ms);
        }
    }

    /// Removes and returns a slot whose visit is due.
    pub(crate) fn pop_due(&mut self, wall_ms: u64) -> Option<u32> {
        let (_, at) = *self.by_time.first().filter(|(due_ms, _)| *due_ms <= wall_ms)?;
        self.remove(at);
        Some(at)
    }

    /// Returns the time of the next visit, or `u64::MAX` if there is none.
    pub(crate) fn next_due_ms(&self) -> u64 {
        self.by_time.first().map_or(u64::MAX, |(wall_ms, _)| *wall_ms)
    }

    /// Returns whether a scheduled hash may have expired fields.
    pub(crate) fn may_have_due(&self, wall_ms: u64) -> bool {
        self.next_due_ms() <= wall_ms || self.deferred_until_ms > wall_ms
    }
}
