//! Removes many records at once: by tag, by pattern, or after a clear.

use parking_lot::MutexGuard;
use ringhold_model::{
    Generation, RangeId,
    wire::{
        Attribution, Fault, RemoveRequest, SELECTORS_MAX, Selection, Selector, SelectorResult, SharedRemoveRequest,
    },
};

use super::{
    selection::{SLOTS_PER_LOCK, Stop, WalkLimits},
    sweep::{Extent, Sweep},
};
use crate::table::{Commit, CommitOutcome, Engine, Now};

/// The progress of a removal by tag or pattern.
#[derive(Debug)]
pub struct Removal {
    /// The number of records removed.
    pub removed: u64,
    /// Ranges in which every matching record was removed.
    pub done: Vec<RangeId>,
    /// The ranges that may have more matching records, because too many removals were waiting for replicas or for a
    /// backend. Retry these once the backlog has drained.
    pub unfinished: Vec<RangeId>,
    /// The commit to wait for before responding; pass its outcome to [`Removal::settle`]. `None` if there is nothing to
    /// wait for.
    pub commit: Option<Commit>,
}

impl Removal {
    /// Removes from `done` the ranges that this node lost before their effects were committed.
    pub fn settle(&mut self, outcome: &CommitOutcome) {
        let lost = outcome.lost_ranges();
        self.done.retain(|range| !lost.contains(range));
    }

    /// Merges the result of a retry on the unfinished ranges.
    pub fn add(&mut self, more: Self) {
        self.removed += more.removed;
        self.done.extend(more.done);
        self.done.sort_unstable();
        self.unfinished = more.unfinished;
    }
}

/// The result of freeing the records of a cleared space.
#[derive(Debug)]
pub struct Purge {
    /// The number of records that the clear removed on this node, including those freed before this call.
    pub removed: u64,
    /// The space's current generation.
    pub generation: Generation,
    /// The requested ranges whose purge has finished, and which this node still serves in the requested epoch.
    pub done: Vec<RangeId>,
}

impl Engine {
    /// Removes the records that match the selection's pattern, if it has one, or carry any of the tags. If the removal
    /// is stopped, it reports which ranges it has finished.
    ///
    /// A record is removed even if it has changed since the removal began, because a change such as `INCR` derives the
    /// new value from the data that is being invalidated.
    ///
    /// The removal is one step, which may finish no range if it removes many records. It remembers `client` as its cause.
    pub fn remove(
        &self,
        client: Option<&Attribution<'_>>,
        request: &RemoveRequest<'_>,
        now: Now,
        limits: WalkLimits<'_>,
    ) -> Result<Removal, Fault> {
        let mut selected = self.select(&request.selection, limits)?;
        let selector = Selector { pattern: request.selection.pattern, tags: request.tags.clone() };
        let mut sweeps = [self.new_sweep(&selector, client, Extent::Step)?];
        self.sweep(&mut selected, &mut sweeps, now);
        let [Sweep { removed, mut full, without_lease, .. }] = sweeps;
        full.extend(without_lease.iter().copied());
        full.iter().for_each(|range| selected.lose(*range));
        let (done, commit) = self.done(&mut selected);
        full.retain(|range| !without_lease.contains(range));
        Ok(Removal { removed, done, unfinished: full.into_iter().collect(), commit })
    }

    /// Like [`Engine::remove`] for each of several selectors, but checks the ranges only once. A selector that would
    /// delay the others is left unfinished. Returns the removal of them all, and the result of each.
    pub fn remove_shared(
        &self,
        request: &SharedRemoveRequest<'_>,
        now: Now,
        stop: Stop<'_>,
    ) -> Result<(Removal, Vec<SelectorResult>), Fault> {
        if request.selectors.len() > SELECTORS_MAX {
            return Err(Fault::Malformed);
        }
        let mut selected = self.select(&request.selection, WalkLimits::whole(stop))?;
        let sweeps = request.selectors.iter().map(|(own, client)| self.new_sweep(own, client.as_ref(), Extent::Shared));
        let mut sweeps = sweeps.collect::<Result<Vec<_>, _>>()?;
        self.sweep(&mut selected, &mut sweeps, now);
        let (done, commit) = self.done(&mut selected);
        let result = |sweep: &Sweep<'_>| SelectorResult {
            removed: sweep.removed,
            is_unfinished: sweep.has_given_up || !sweep.full.is_empty() || !sweep.without_lease.is_empty(),
        };
        let removed = sweeps.iter().map(|sweep| sweep.removed).sum();
        Ok((Removal { removed, done, unfinished: Vec::new(), commit }, sweeps.iter().map(result).collect()))
    }

    /// Frees the records of earlier generations, and counts those that the clear at log index `selection.view` removed.
    /// If it is stopped, it reports only the ranges that it has finished.
    pub fn purge(&self, selection: &Selection<'_>, now: Now, stop: Stop<'_>) -> Result<Purge, Fault> {
        let mut selected = self.select(selection, WalkLimits::whole(stop))?;
        let (number, generation) = (selected.info.number, selected.info.generation);
        let mut removed = 0;
        for shard in &self.shards {
            loop {
                let mut budget = SLOTS_PER_LOCK as u32;
                let mut shard = shard.lock();
                shard.purge(&self.shared, number, now.mono_ms, &mut budget);
                let is_through = budget > 0;
                if !is_through && !stop() {
                    MutexGuard::unlock_fair(shard);
                    continue;
                }
                if !is_through {
                    selected.lose_all(&shard);
                }
                let space = shard.space_at(number);
                removed += space.map_or(0, |space| space.removed_by(Generation(selection.view)));
                break;
            }
        }
        Ok(Purge { removed, generation, done: self.done(&mut selected).0 })
    }
}
