//! Removes the records that one or several selectors match, shard by shard.

use std::{borrow::Cow, collections::BTreeSet, mem, ops::ControlFlow, sync::atomic::Ordering::Relaxed};

use parking_lot::MutexGuard;
use ringhold_model::{
    RangeId,
    config::Backend,
    wire::{Attribution, Fault, Selector},
};

use super::{
    key_filter::KeyFilter,
    search::{Demand, Interest, Source},
    selection::{SLOTS_PER_LOCK, Selected},
};
use crate::{
    records::{PLACEHOLDER_TAG, Reason, Rows},
    table::{Engine, INDEXED_RECORDS_MIN, Intent, Now, Shard, Shared},
};

/// A step ends after about this many deletes, because its response waits until the replicas have applied them all.
const DELETES_PER_STEP: u64 = 8_192;
/// A step also ends after about this many deletes that a backend has to follow.
const ROWS_PER_STEP: u64 = 1_024;
/// A selector of a shared removal gives up after about this many deletes, so that it does not delay the others.
pub(crate) const SHARED_DELETES_MAX: u64 = 256;
/// It also gives up after reading this many leaves of prefix indexes, which is eight for each shard.
const SHARED_LEAVES_MAX: u32 = 512;

/// How much work a sweep may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// One step of a longer removal.
    Step,
    /// One selector of a shared removal.
    Shared,
}

/// The running state of the removal of one selector.
#[derive(Debug)]
pub(super) struct Sweep<'a> {
    selector: &'a Selector<'a>,
    /// The tags to look for. They may include that of placeholders, whose items may have any tag.
    tags: Cow<'a, [&'a str]>,
    keys: KeyFilter,
    extent: Extent,
    /// The client that has asked for the removal.
    client: Option<&'a Attribution<'a>>,
    /// The number of that actor. It gets one at the first removed record.
    actor: Option<u32>,
    pub removed: u64,
    /// The number of removed records that had a row in a backend.
    rows: u64,
    leaves: u32,
    /// Whether the current shard has a record with one of the tags.
    has_tagged: bool,
    /// Whether the current shard may have a key that matches the pattern.
    may_have_matching: bool,
    /// Whether the sweep has left a shared removal.
    pub has_given_up: bool,
    /// The ranges in which records were skipped, because too many effects were waiting to be replicated or too many
    /// rows to be deleted from a backend.
    pub full: BTreeSet<RangeId>,
    /// The ranges that were skipped because the node had no lease.
    pub without_lease: BTreeSet<RangeId>,
}

impl Engine {
    pub(super) fn new_sweep<'a>(
        &self,
        selector: &'a Selector<'a>,
        client: Option<&'a Attribution<'a>>,
        extent: Extent,
    ) -> Result<Sweep<'a>, Fault> {
        let mut tags = Cow::from(&selector.tags[..]);
        if !tags.is_empty() && self.shared.has_placeholders.load(Relaxed) {
            tags.to_mut().push(PLACEHOLDER_TAG);
        }
        Ok(Sweep {
            selector,
            tags,
            keys: KeyFilter::parse(selector.pattern)?,
            extent,
            client,
            actor: None,
            removed: 0,
            rows: 0,
            leaves: 0,
            has_tagged: false,
            may_have_matching: false,
            has_given_up: false,
            full: BTreeSet::new(),
            without_lease: BTreeSet::new(),
        })
    }

    /// Runs the sweeps over the selected ranges. Within a shard they run in their order, so a record is removed by the
    /// first one that matches it.
    pub(super) fn sweep(&self, selected: &mut Selected<'_>, sweeps: &mut [Sweep<'_>], now: Now) {
        selected.replicas_min = self.view.load().min_in_sync;
        sweeps.iter().for_each(|sweep| self.shared.invalidations.record(selected.info.number, &sweep.selector.tags));
        self.each_shard(selected, |number, selected| {
            let flow = self.sweep_shard(number, selected, sweeps, now);
            if flow.is_break() {
                selected.lose_all(&self.shards[number].lock());
            }
            flow
        });
    }

    /// Returns `Break` if the removal is stopped.
    fn sweep_shard(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        sweeps: &mut [Sweep<'_>],
        now: Now,
    ) -> ControlFlow<()> {
        selected.check_stop()?;
        self.begin_sweeps(&mut self.shards[number].lock(), selected, sweeps, now);
        for sweep in sweeps.iter_mut().filter(|sweep| !sweep.has_given_up) {
            let mut flow = ControlFlow::Continue(());
            if sweep.has_tagged {
                flow = self.remove_tagged(number, selected, sweep, now);
            }
            if flow.is_continue() && sweep.may_have_matching {
                mem::swap(&mut selected.keys, &mut sweep.keys);
                flow = self.remove_matching(number, selected, sweep, now);
                mem::swap(&mut selected.keys, &mut sweep.keys);
            }
            match sweep.extent {
                Extent::Shared => sweep.has_given_up = flow.is_break(),
                Extent::Step => flow?,
            }
        }
        ControlFlow::Continue(())
    }

    /// Ends the claims and holds that the sweeps cover, and notes which of them may find records in the shard.
    fn begin_sweeps(&self, shard: &mut Shard, selected: &mut Selected<'_>, sweeps: &mut [Sweep<'_>], now: Now) {
        let space = selected.info.number;
        // The intents of a range that is being taken over cannot be voided yet, so it must not count as done.
        if shard.parts.iter().any(|part| part.range.is_primary() && !part.range.is_open()) {
            selected.serve(shard);
        }
        if sweeps.iter().any(|sweep| sweep.selector.pattern.is_some()) {
            shard.claims.invalidate(space, |key| sweeps.iter().any(|sweep| sweep.matches_key(key)));
        }
        let mut is_any_skipped = false;
        for sweep in sweeps {
            shard.holds.invalidate(space, &sweep.tags, |key| sweep.matches_key(key));
            self.void_intents(shard, selected, sweep);
            let index = shard.space_at(space).map(|space| &space.tags);
            sweep.has_tagged =
                index.is_some_and(|index| sweep.tags.iter().any(|tag| index.slots(tag, 0).next().is_some()));
            let is_skipped = sweep.keys.is_ruled_out(shard, space, now);
            sweep.may_have_matching = sweep.selector.pattern.is_some() && !is_skipped;
            is_any_skipped |= is_skipped;
        }
        if is_any_skipped {
            selected.note_skipped(shard);
        }
    }

    /// Turns the intents that would store a matching item into removals. Unlike the mark on a hold, that survives a failover.
    fn void_intents(&self, shard: &mut Shard, selected: &Selected<'_>, sweep: &Sweep<'_>) {
        let matches = |intent: &Intent<'_>| {
            (intent.namespace, intent.backend) == selected.info.key()
                && (sweep.matches_key(intent.key) || intent.tags.iter().any(|tag| sweep.tags.contains(tag)))
        };
        for hash in shard.holds.intents().map(|(hash, _)| hash).collect::<Vec<_>>() {
            let view = self.view.load();
            view.transactions().into_iter().for_each(|space| shard.void_intent(&self.shared, (space, hash), matches));
        }
    }

    fn remove_tagged(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        sweep: &mut Sweep<'_>,
        now: Now,
    ) -> ControlFlow<()> {
        let space = selected.info.number;
        if sweep.extent == Extent::Shared {
            let has_more = self.shards[number].lock().some_tagged_slots(space, &sweep.tags, 0).1.is_some();
            if has_more {
                return ControlFlow::Break(());
            }
        }
        let tagged = self.tagged_slots(number, space, &sweep.tags);
        for slots in tagged.slots.chunks(SLOTS_PER_LOCK) {
            selected.check_stop()?;
            sweep.check_extent()?;
            selected.examined += slots.len();
            let mut shard = self.shards[number].lock();
            let served = selected.serve(&mut shard);
            for at in slots {
                let slot = shard.still_tagged(*at, space, &sweep.tags);
                if slot.is_some_and(|slot| served.holds(&self.shared, slot.hash) && shard.is_kept(slot, now.mono_ms)) {
                    sweep.remove(&self.shared, &mut shard, *at, now);
                }
            }
            MutexGuard::unlock_fair(shard);
        }
        ControlFlow::Continue(())
    }

    fn remove_matching(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        sweep: &mut Sweep<'_>,
        now: Now,
    ) -> ControlFlow<()> {
        let source = self.source_for(number, selected, Demand::All, now);
        if sweep.extent == Extent::Shared && source != Source::Leaves {
            let records = self.shards[number].lock().space_at(selected.info.number).map_or(0, |it| it.index.len());
            if records >= INDEXED_RECORDS_MIN {
                return ControlFlow::Break(());
            }
        }
        self.search_in(number, source, selected, &mut Interest::everything(), now, &mut |shard, found, _| {
            sweep.leaves += u32::from(source == Source::Leaves);
            sweep.check_extent()?;
            for at in found {
                if shard.slots.live(*at).is_some() {
                    sweep.remove(&self.shared, shard, *at, now);
                }
            }
            ControlFlow::Continue(())
        })
    }
}

impl Sweep<'_> {
    fn matches_key(&self, key: &str) -> bool {
        self.selector.pattern.is_some() && self.keys.matches(key)
    }

    /// Returns `Break` if the sweep has done as much as it may.
    fn check_extent(&self) -> ControlFlow<()> {
        let is_over = match self.extent {
            Extent::Step => self.removed >= DELETES_PER_STEP || self.rows >= ROWS_PER_STEP,
            Extent::Shared => self.removed >= SHARED_DELETES_MAX || self.leaves > SHARED_LEAVES_MAX,
        };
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
            if let Some(client) = self.client.filter(|_| was_shown) {
                let number = || shared.actors.actor_of_invalidation(client, &self.selector.tags, self.selector.pattern);
                shard.removals.set_detail(hash, backend, *self.actor.get_or_insert_with(number));
            }
            self.removed += u64::from(was_shown);
            self.rows += u64::from(was_shown && has_row);
        }
    }
}
