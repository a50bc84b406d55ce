//! Removes many records at once: by tag, by pattern, or after a clear.

use std::{collections::BTreeSet, ops::ControlFlow, sync::atomic::Ordering::Relaxed};

use parking_lot::MutexGuard;
use ringhold_model::{
    Generation, RangeId,
    config::Backend,
    wire::{Attribution, Fault, RemoveRequest, Selection},
};

use super::selection::{SLOTS_PER_LOCK, Selected, Stop, WalkLimits};
use crate::{
    records::{PLACEHOLDER_TAG, Reason, Rows},
    table::{Commit, CommitOutcome, Engine, Now, PinnedSlots, Shard, Shared},
};

/// A step ends after about this many deletes, because its response waits until the replicas have applied them all.
const DELETES_PER_STEP: u64 = 8_192;
/// A step also ends after about this many deletes that a backend has to follow.
const ROWS_PER_STEP: u64 = 1_024;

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

/// The running state of a removal.
#[derive(Debug, Default)]
struct Sweep<'a> {
    /// The client that has asked for the removal, and its request.
    origin: Option<(&'a Attribution<'a>, &'a RemoveRequest<'a>)>,
    /// The number of that actor. It gets one at the first removed record.
    actor: Option<u32>,
    removed: u64,
    /// The number of removed records that had a row in a backend.
    rows: u64,
    /// Whether the removal is one step of a longer one.
    is_step: bool,
    /// The ranges in which records were skipped, because too many effects were waiting to be replicated or too many
    /// rows to be deleted from a backend.
    full: BTreeSet<RangeId>,
    /// The ranges that were skipped because the node had no lease.
    without_lease: BTreeSet<RangeId>,
}

impl Engine {
    /// Removes the records that match the selection's pattern, if it has one, or carry any of the tags. If the removal
    /// is stopped, it reports which ranges it has finished.
    ///
    /// A record is removed even if it has changed since the removal began, because a change such as `INCR` derives the
    /// new value from the data that is being invalidated.
    pub fn remove(&self, request: &RemoveRequest<'_>, now: Now, stop: Stop<'_>) -> Result<Removal, Fault> {
        self.remove_for(None, request, now, stop)
    }

    /// Like [`Engine::remove`], and remembers the client that has asked for it.
    pub fn remove_for(
        &self,
        client: Option<&Attribution<'_>>,
        request: &RemoveRequest<'_>,
        now: Now,
        stop: Stop<'_>,
    ) -> Result<Removal, Fault> {
        self.remove_within(client, request, now, WalkLimits::whole(stop))
    }

    /// Like [`Engine::remove_for`], possibly as one step. A step that removes many records may finish no range.
    pub fn remove_within(
        &self,
        client: Option<&Attribution<'_>>,
        request: &RemoveRequest<'_>,
        now: Now,
        limits: WalkLimits<'_>,
    ) -> Result<Removal, Fault> {
        let mut selected = self.select_within(&request.selection, limits)?;
        selected.replicas_min = self.view.load().min_in_sync;
        self.shared.invalidations.record(selected.info.number, &request.tags);
        let mut sweep = Sweep { origin: client.map(|client| (client, request)), ..Sweep::default() };
        sweep.is_step = selected.is_step();
        // A placeholder's item may have any tag.
        let widened = (!request.tags.is_empty() && self.shared.has_placeholders.load(Relaxed)).then(|| RemoveRequest {
            selection: request.selection.clone(),
            tags: request.tags.iter().copied().chain([PLACEHOLDER_TAG]).collect(),
        });
        let request = widened.as_ref().unwrap_or(request);
        self.each_shard(&mut selected, |number, selected| {
            if selected.check_stop().is_break() || self.remove_in(number, request, selected, &mut sweep, now).is_break()
            {
                selected.lose_all(&self.shards[number].lock());
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        let Sweep { removed, mut full, without_lease, .. } = sweep;
        full.extend(without_lease.iter().copied());
        full.iter().for_each(|range| selected.lose(*range));
        let (done, commit) = self.done(&mut selected);
        full.retain(|range| !without_lease.contains(range));
        Ok(Removal { removed, done, unfinished: full.into_iter().collect(), commit })
    }

    /// Removes the matching records of one shard. Returns `Break` if the removal is stopped.
    fn remove_in(
        &self,
        number: usize,
        request: &RemoveRequest<'_>,
        selected: &mut Selected<'_>,
        sweep: &mut Sweep<'_>,
        now: Now,
    ) -> ControlFlow<()> {
        let tagged = self.begin_removal(number, selected, request);
        for slots in tagged.slots.chunks(SLOTS_PER_LOCK) {
            selected.check_stop()?;
            sweep.check_step()?;
            selected.examined += slots.len();
            let mut shard = self.shards[number].lock();
            let served = selected.serve(&mut shard);
            for at in slots {
                let slot = shard.still_tagged(*at, selected.info.number, &request.tags);
                if slot.is_some_and(|slot| served.holds(&self.shared, slot.hash) && shard.is_kept(slot, now.mono_ms)) {
                    sweep.remove(&self.shared, &mut shard, *at, now);
                }
            }
            MutexGuard::unlock_fair(shard);
        }
        drop(tagged);
        if request.selection.pattern.is_none() {
            return ControlFlow::Continue(());
        }
        self.search_all(number, selected, now, &mut |shard, found, _| {
            sweep.check_step()?;
            for at in found {
                if shard.slots.live(*at).is_some() {
                    sweep.remove(&self.shared, shard, *at, now);
                }
            }
            ControlFlow::Continue(())
        })
    }

    /// Frees the records of earlier generations, and counts those that the clear at log index `selection.view` removed.
    /// If it is stopped, it reports only the ranges that it has finished.
    pub fn purge(&self, selection: &Selection<'_>, now: Now, stop: Stop<'_>) -> Result<Purge, Fault> {
        let mut selected = self.select(selection, stop)?;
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

    fn begin_removal(
        &self,
        number: usize,
        selected: &Selected<'_>,
        RemoveRequest { selection, tags }: &RemoveRequest<'_>,
    ) -> PinnedSlots {
        let mut shard = self.shards[number].lock();
        let is_matched = |key: &str| selection.pattern.is_some() && selected.matches_key(key);
        shard.claims.invalidate(selected.info.number, is_matched);
        shard.holds.invalidate(selected.info.number, tags, is_matched);
        drop(shard);
        self.tagged_slots(number, selected.info.number, tags)
    }
}

impl Sweep<'_> {
    /// Returns `Break` if the step has removed enough.
    fn check_step(&self) -> ControlFlow<()> {
        let is_over = self.is_step && (self.removed >= DELETES_PER_STEP || self.rows >= ROWS_PER_STEP);
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Removes a record, unless the node has no lease or the range has too large a backlog.
    fn remove(&mut self, shared: &Shared, shard: &mut Shard, at: u32, now: Now) {
        let slot = shard.slots.get(at);
        let part = shard.part_index(shared, slot.hash);
        let backend = shard.spaces[usize::from(slot.space)].as_ref().map_or(Backend::Memory, |space| space.backend);
        let block = slot.block();
        let has_row = backend != Backend::Memory || block.is_in_tiers();
        let has_room = (!has_row || shared.dropped.has_room(backend))
            && (!block.is_dirty() || shared.dropped.has_room(Rows::Journal));
        let range = &mut shard.parts[part].range;
        if !shared.lease.holds_now() {
            self.without_lease.insert(range.id());
        } else if !range.has_room() || !has_room {
            self.full.insert(range.id());
        } else {
            let was_shown = !slot.is_due(now.mono_ms) && !slot.block().has_only_due_fields(now.wall_ms);
            let hash = slot.hash;
            shard.remove(shared, at, Reason::Invalidated, now.mono_ms);
            if let Some((client, RemoveRequest { selection, tags })) = self.origin.filter(|_| was_shown) {
                let number = || shared.actors.actor_of_invalidation(client, tags, selection.pattern);
                shard.removals.set_detail(hash, backend, *self.actor.get_or_insert_with(number));
            }
            self.removed += u64::from(was_shown);
            self.rows += u64::from(was_shown && has_row);
        }
    }
}
