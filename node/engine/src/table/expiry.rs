//! Removes records that have expired or belong to a cleared generation.
//!
//! An expiry is an effect that the primary orders (rule E1). Cleared records need no effect, because every node learns
//! of a clear through Raft (rule O1).
//!
//! A dirty record stays in the table after it has expired, hidden from reads, until the flush has deleted the key's
//! previous row. It is thus replicated and journaled like any other pending write.

use ringhold_model::Generation;

use super::{
    report::ChangeDescription,
    shard::{Shard, Shared},
};
use crate::records::{ORDINAL_MAX, Reason};

/// The delay before retrying an expiry that cannot be ordered yet, for example because the tail is full.
pub(super) const DEFER_MS: u64 = 100;

/// The delay before an expired dirty record is checked again.
const DEFER_DIRTY_MS: u64 = 500;

impl Shard {
    /// Returns the slot of a key's live record, at the range's primary. An expired or cleared record is removed
    /// instead.
    pub(crate) fn find_live(
        &mut self,
        shared: &Shared,
        number: u16,
        hash: u64,
        key: &[u8],
        now_ms: u64,
    ) -> Option<u32> {
        let at = self.find(number, hash, key)?;
        self.keep_if_live(shared, (at, hash), now_ms)
    }

    /// Like [`Self::find_live`], for a record that has already been found.
    #[inline]
    pub(crate) fn keep_if_live(&mut self, shared: &Shared, (at, hash): (u32, u64), now_ms: u64) -> Option<u32> {
        let slot = self.slots.get(at);
        if self.is_live(slot, now_ms) {
            return Some(at);
        }
        // Remove a cleared or expired record. An expired one is kept, hidden from reads, while it is in its stale
        // window or while this node cannot replicate its removal.
        if self.is_cleared(slot)
            || (slot.end_ms() <= now_ms && !slot.block().is_dirty() && self.may_remove(shared, hash))
        {
            self.remove(shared, at, Reason::Expired, now_ms);
        }
        None
    }

    /// Removes the expired or cleared record of a key that has no live one, before the key is written or deleted.
    pub(crate) fn free_hidden_record(&mut self, shared: &Shared, (number, hash): (u16, u64), key: &[u8], now_ms: u64) {
        if let Some(at) = self.find(number, hash, key) {
            self.remove(shared, at, Reason::Expired, now_ms);
        }
    }

    /// Removes expired records and returns their number. Each record that is examined costs one unit of `budget`.
    pub(crate) fn expire(&mut self, shared: &Shared, now_ms: u64, budget: &mut u32) -> u64 {
        let mut freed = 0;
        #[cfg(test)]
        let before = *budget;
        while let Some(at) = self.wheel.pop_due(&mut self.slots, now_ms, budget) {
            let slot = self.slots.get(at);
            let (hash, end_ms) = (slot.hash, slot.end_ms());
            if end_ms > now_ms {
                // The record has expired, but stays in the table for its stale window. Ordinary reads miss it from now
                // on, so report the expiry to the change feed now.
                if shared.ranges.feed.is_recording()
                    && !self.is_cleared(slot)
                    && self.parts[self.part_index(shared, hash)].range.may_order()
                {
                    let (space, block) = (slot.space, slot.block().clone());
                    self.report_change(shared, (space, hash), block.key(), ChangeDescription::removal(Reason::Expired));
                }
                self.keep_expired(at, end_ms);
            } else if slot.block().is_dirty() && !self.is_cleared(slot) {
                self.keep_expired(at, now_ms + DEFER_DIRTY_MS);
            } else if self.may_remove(shared, hash) {
                self.remove(shared, at, Reason::Expired, now_ms);
                freed += 1;
            } else {
                self.keep_expired(at, now_ms + DEFER_MS);
            }
        }
        self.next_due = self.wheel.next_due_ms().unwrap_or(u64::MAX);
        #[cfg(test)]
        self.note_examined(before - *budget);
        freed
    }

    /// Puts an expired record back into the timing wheel, to be checked again at `until_ms`.
    fn keep_expired(&mut self, at: u32, until_ms: u64) {
        self.wheel.defer(&mut self.slots, at, until_ms);
        if let Some(space) = &mut self.spaces[usize::from(self.slots.get(at).space)] {
            space.keeps_expired_until_ms = space.keeps_expired_until_ms.max(until_ms);
        }
    }

    /// Clears a space by starting a new generation. The old records are freed later by [`Shard::purge`].
    pub(crate) fn clear(&mut self, shared: &Shared, number: u16, generation: Generation, now_ms: u64) {
        let Some(Some(space)) = self.spaces.get_mut(usize::from(number)) else { return };
        if space.ordinal == ORDINAL_MAX && space.cleared_records > 0 {
            // Slots identify their generation by a small ordinal, which is about to wrap around. Free all cleared
            // records now, however long that takes, so that none of them can be mistaken for a current one.
            self.purge(shared, number, now_ms, &mut u32::MAX.clone());
        }
        let mut led = vec![0; self.parts.len().div_ceil(64)];
        for (at, _) in self.parts.iter().enumerate().filter(|(_, part)| part.led_at(generation.0)) {
            led[at / 64] |= 1 << (at % 64);
        }
        if let Some(Some(space)) = self.spaces.get_mut(usize::from(number)) {
            space.clear(generation, led, now_ms);
            self.needs_purge = true;
        }
        self.claims.end_all(|(space, _)| space == number);
        self.holds.invalidate(number, &[], |_| true);
        for at in 0..self.parts.len() {
            let held = self.parts[at].sums.of(number);
            self.count_led(at, number, |led| led.release(held.items, held.bytes));
            self.parts[at].sums.clear(number);
            self.parts[at].unreported.iter_mut().for_each(|unreported| unreported.forget_space(number));
        }
    }

    /// Frees records of a space's cleared generations. Each bucket and each freed record costs one unit of `budget`.
    pub(crate) fn purge(&mut self, shared: &Shared, number: u16, now_ms: u64, budget: &mut u32) {
        while *budget > 0 {
            let Some(space) = self.space_at(number) else { return };
            if space.cleared_records == 0 {
                return;
            }
            let from = space.purge_from.max(self.first_hash(shared));
            let bucket = space.index.bucket_of(from);
            let is_old = |at: &u32| self.slots.get(*at).generation() != space.ordinal;
            let victims: Vec<u32> = space.index.chain(&self.slots, bucket).filter(is_old).collect();
            let next = space.index.bucket_end(from, bucket).unwrap_or(0);
            *budget = budget.saturating_sub(1 + victims.len() as u32);
            for at in victims {
                self.remove(shared, at, Reason::Invalidated, now_ms);
            }
            if let Some(Some(space)) = self.spaces.get_mut(usize::from(number)) {
                space.purge_from = next;
            }
        }
    }
}
