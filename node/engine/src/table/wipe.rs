//! Frees the records of ended memberships: at once by a wipe, or when room is short if they are retained (rule C9).

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::config::Backend;

use super::{
    engine::Engine,
    shard::{Shard, Shared, Wipe},
    space::Space,
};
use crate::{
    policy::Pool,
    records::{Reason, Slot},
};

/// The slots that are examined to free retained records for one write. Each freed record must be sent again later.
const SLOTS_PER_SHORTAGE: u32 = if cfg!(test) { 1 } else { 64 };

impl Engine {
    /// Frees a few retained records that count against the limits of `pool`, or against the node's. Returns false if there
    /// are none. The caller must hold no lock.
    #[inline]
    pub(crate) fn free_retained(&self, pool: Option<&Pool>) -> bool {
        // Fills begin with the first ranges, so the last ones would be reused latest.
        self.shared.ranges.has_retained.load(Relaxed)
            && self.shards.iter().rev().any(|shard| shard.lock().free_retained(&self.shared, pool))
    }
}

impl Shard {
    /// Returns whether a record is fully described by its version, so that a fill may reuse it.
    pub(crate) fn is_reusable(&self, shared: &Shared, slot: &Slot) -> bool {
        self.space_at(slot.space).is_some_and(|space| is_in_memory(shared, space)) && !slot.block().has_row()
    }

    /// Continues the wipe of a range, which accepts no writes meanwhile.
    pub(crate) fn wipe(&mut self, shared: &Shared, part: usize, budget: &mut u32) {
        let retains = self.parts[part].range.has_retained();
        let is_spared = |space: &Space| retains && is_in_memory(shared, space) && !shared.has_tiers.load(Relaxed);
        let is_kept = |shard: &Self, slot: &Slot| retains && shard.is_reusable(shared, slot);
        self.wipe = self.free_from(shared, (part, self.wipe), is_spared, is_kept, budget);
        if self.wipe.range.is_none() {
            self.parts[part].range.finish_wipe_pass();
        }
        if !self.parts[part].range.is_wiping() {
            self.wipe = Wipe::default();
        }
    }

    #[cold]
    fn free_retained(&mut self, shared: &Shared, pool: Option<&Pool>) -> bool {
        let counts = |space: &Space| pool.map_or(space.pool.is_in_total, |pool| std::ptr::eq(pool, &*space.pool));
        let found = self.parts.iter().rposition(|part| {
            part.range.has_only_retained()
                && part.sums.all().any(|sum| sum.items > 0 && self.space_at(sum.space).is_some_and(counts))
        });
        let Some(part) = found else { return false };
        let mut budget = SLOTS_PER_SHORTAGE;
        self.freeing = self.free_from(shared, (part, self.freeing), |space| !counts(space), |_, _| false, &mut budget);
        true
    }

    /// Frees a range's records from `position` on, except those in spared spaces and the kept ones. Returns the position
    /// at which `budget` ran out. A position in another range starts a new pass.
    fn free_from(
        &mut self,
        shared: &Shared,
        (part, mut position): (usize, Wipe),
        is_spared: impl Fn(&Space) -> bool,
        is_kept: impl Fn(&Self, &Slot) -> bool,
        budget: &mut u32,
    ) -> Wipe {
        let (first, last) = self.hashes_of(shared, part);
        let start_of = |space| Wipe { range: Some(part), space, hash: first };
        if position.range != Some(part) {
            position = start_of(0);
        }
        while let Some(space) = self.spaces.get(position.space) {
            let Some(space) = space.as_deref().filter(|space| !is_spared(space)) else {
                position = start_of(position.space + 1);
                continue;
            };
            if *budget == 0 {
                return position;
            }
            let bucket = space.index.bucket_of(position.hash);
            let next = space.index.bucket_end(position.hash, bucket).filter(|next| *next <= last);
            let is_victim = |slot: &Slot| (first..=last).contains(&slot.hash) && !is_kept(self, slot);
            let victims: Vec<u32> =
                space.index.chain(&self.slots, bucket).filter(|at| is_victim(self.slots.get(*at))).collect();
            *budget = budget.saturating_sub(1 + victims.len() as u32);
            for at in victims {
                // A wiped record is neither counted nor remembered, so the time does not matter.
                self.remove(shared, at, Reason::Wiped, 0);
            }
            position = next.map_or_else(|| start_of(position.space + 1), |hash| Wipe { hash, ..position });
        }
        Wipe::default()
    }
}

fn is_in_memory(shared: &Shared, space: &Space) -> bool {
    space.backend == Backend::Memory && !shared.local.has(space.backend)
}
