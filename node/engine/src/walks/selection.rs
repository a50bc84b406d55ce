//! The walk that all many-key operations share. It visits records in hash order, and holds a shard's lock only for a
//! bounded number of them.

use std::{ops::ControlFlow, sync::Arc, thread};

use parking_lot::MutexGuard;
use ringhold_model::{
    Epoch, RangeId,
    wire::{Fault, RangeRef, Selection},
};
use smallvec::SmallVec;

use super::key_filter::KeyFilter;
use crate::{
    records::{Reason, Slot},
    table::{Change, Commit, Effect, Engine, Now, PinnedSlots, Shard, Shared, SpaceInfo, Tickets},
};

/// The number of slots and buckets that are examined per acquisition of a shard's lock.
pub(crate) const SLOTS_PER_LOCK: usize = 256;
/// A walk yields its CPU after this many lock acquisitions, well before its time slice ends. Otherwise the scheduler
/// could preempt the walk while it holds a lock, which would block the shard until the walk runs again.
const LOCKS_IN_A_ROW: u32 = 32;
/// The number of buckets whose records are prefetched together.
const BUCKETS_AHEAD: usize = 32;
/// A step examines at least this many slots, so that a short walk needs no second one even if it is preempted.
const STEP_SLOTS_MIN: usize = 4_096;

/// Returns true if a walk should stop, because it was cancelled or its deadline has passed. It is called before every
/// lock acquisition except the first.
pub type Stop<'a> = &'a dyn Fn() -> bool;

/// The conditions that end a walk before it has covered all its ranges.
#[derive(Clone, Copy)]
pub struct WalkLimits<'a> {
    stop: Stop<'a>,
    is_step_over: Option<Stop<'a>>,
}

impl<'a> WalkLimits<'a> {
    /// Lets a walk cover all its ranges, unless it is stopped.
    pub const fn whole(stop: Stop<'a>) -> Self {
        Self { stop, is_step_over: None }
    }

    /// Makes a walk one step of a longer one. Once `is_over` returns true, it begins no further shard. Its result is
    /// exact for the ranges that it reports as done.
    pub const fn step(stop: Stop<'a>, is_over: Stop<'a>) -> Self {
        Self { stop, is_step_over: Some(is_over) }
    }
}

impl std::fmt::Debug for WalkLimits<'_> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("WalkLimits").finish_non_exhaustive()
    }
}

/// The callback of a walk, which runs under the shard's lock. Its arguments are the shard, the requested ranges that
/// the shard serves, the slots of live matching records in hash order, and the hash at which the walk continues, if
/// any.
pub(crate) type Visit<'a> = dyn FnMut(&mut Shard, &Served, &[u32], Option<u64>) -> ControlFlow<()> + 'a;

/// The state of a walk: which records it selects, and which ranges it could not serve.
pub(crate) struct Selected<'a> {
    limits: WalkLimits<'a>,
    /// The number of slots that were examined so far.
    pub examined: usize,
    /// The hash at which to resume, if the walk was stopped.
    pub stopped_at: Option<u64>,
    /// The number of lock acquisitions so far.
    locks: u32,
    /// Whether the result depends on any records so far.
    has_read: bool,
    pub info: Arc<SpaceInfo>,
    pub keys: KeyFilter,
    /// A tag that the records must carry too.
    pub tag: Option<&'a str>,
    /// The requested ranges, sorted and without duplicates.
    ranges: Vec<RangeRef>,
    /// The ranges that were not served in the requested epoch at some point during the walk, sorted.
    lost: Vec<RangeId>,
    /// The minimum number of in-sync replicas that a removal needs. It is 0 for reads.
    pub replicas_min: u8,
}

/// The requested ranges that one shard currently serves.
pub(crate) struct Served {
    first: usize,
    /// For each range of the shard, its epoch if it is requested and served.
    epochs: SmallVec<Option<Epoch>, 16>,
}

impl Served {
    /// Whether the hash is in one of these ranges.
    pub(crate) fn holds(&self, shared: &Shared, hash: u64) -> bool {
        self.epochs[(hash >> (64 - shared.range_bits)) as usize - self.first].is_some()
    }

    /// Returns the lowest hash from `hash` on that is in one of these ranges.
    fn first_from(&self, shared: &Shared, hash: u64) -> Option<u64> {
        let range = (hash >> (64 - shared.range_bits)) as usize;
        let skipped = self.epochs[range - self.first..].iter().position(Option::is_some)?;
        Some(hash.max(((range + skipped) as u64) << (64 - shared.range_bits)))
    }
}

impl Engine {
    pub(crate) fn select<'a>(&self, selection: &Selection<'_>, limits: WalkLimits<'a>) -> Result<Selected<'a>, Fault> {
        let view = self.view.load();
        let info = view.space(selection.namespace, selection.backend).ok_or(Fault::UnknownNamespace)?;
        let keys = KeyFilter::parse(selection.pattern)?;
        let mut ranges = selection.ranges.clone();
        ranges.retain(|wanted| u32::from(wanted.range.0) >> self.shared.range_bits == 0);
        ranges.sort_unstable_by_key(|wanted| wanted.range);
        ranges.dedup_by_key(|wanted| wanted.range);
        Ok(Selected {
            limits,
            examined: 0,
            stopped_at: None,
            locks: 0,
            has_read: false,
            info: info.clone(),
            keys,
            tag: None,
            ranges,
            lost: Vec::new(),
            replicas_min: 0,
        })
    }

    /// Finishes a walk. Returns the ranges that were served throughout and still are, under a lease that still holds.
    /// Also returns the commit that the response must wait for, because the walk may have seen uncommitted writes in
    /// those ranges.
    pub(crate) fn done(&self, selected: &mut Selected<'_>) -> (Vec<RangeId>, Option<Commit>) {
        let mut tickets = Tickets::default();
        for number in self.shards_of(selected) {
            let mut shard = self.shards[number].lock();
            let served = selected.serve(&mut shard);
            if !self.shared.lease.holds_now() {
                selected.lose_all(&shard);
                continue;
            }
            for (part, _) in shard.parts.iter_mut().zip(&served.epochs).filter(|(_, epoch)| epoch.is_some()) {
                if let Some(seq) = part.range.last_uncommitted(is_visible_change) {
                    let id = part.range.id();
                    tickets.wait(&mut part.waiters, seq, u32::from(id.0));
                    part.range.await_commit(seq);
                }
            }
        }
        let is_lost = |range: RangeId| selected.lost.binary_search(&range).is_ok();
        let done = selected.ranges.iter().map(|wanted| wanted.range).filter(|range| !is_lost(*range)).collect();
        (done, tickets.commit())
    }

    /// Runs a walk whose result must cover exactly the ranges that are reported as done. If this node stops serving a
    /// range during the walk, the walk is repeated without that range.
    pub(crate) fn repeat_until_stable<T>(
        &self,
        selected: &mut Selected<'_>,
        mut walk: impl FnMut(&mut Selected<'_>) -> T,
    ) -> (T, Vec<RangeId>, Option<Commit>) {
        let mut held = self.done(selected).0;
        loop {
            selected.ranges.retain(|wanted| held.binary_search(&wanted.range).is_ok());
            selected.examined = 0;
            let result = walk(selected);
            let (done, commit) = self.done(selected);
            if done.len() == selected.ranges.len() {
                return (result, done, commit);
            }
            held = done;
        }
    }

    /// Returns the indexes of the shards that have requested ranges, in ascending order.
    pub(crate) fn shards_of(&self, selected: &Selected<'_>) -> Vec<usize> {
        let shard =
            |wanted: &RangeRef| usize::from(wanted.range.0) >> (self.shared.range_bits - self.shared.shard_bits);
        let mut shards: Vec<usize> = selected.ranges.iter().map(shard).collect();
        shards.dedup();
        shards
    }

    /// Calls `walk` with each shard that has requested ranges, until it returns `Break` or the step is over. The ranges
    /// of the later shards then no longer count as requested.
    pub(crate) fn each_shard(
        &self,
        selected: &mut Selected<'_>,
        mut walk: impl FnMut(usize, &mut Selected<'_>) -> ControlFlow<()>,
    ) {
        for number in self.shards_of(selected) {
            if walk(number, selected).is_break() || selected.has_ended_step() {
                let end = (number + 1) << (self.shared.range_bits - self.shared.shard_bits);
                return selected.ranges.retain(|wanted| usize::from(wanted.range.0) < end);
            }
        }
    }

    /// Passes the live matching records with a hash of at least `from_hash` to `visit`, bucket by bucket. A record that
    /// exists throughout the walk is visited exactly once, despite concurrent writes.
    pub(crate) fn walk(&self, selected: &mut Selected<'_>, from_hash: u64, now: Now, visit: &mut Visit<'_>) {
        for number in self.shards_of(selected) {
            if self.walk_shard(number, selected, from_hash, now, visit).is_break() {
                return;
            }
        }
    }

    /// Like [`Engine::walk`], within one shard.
    pub(crate) fn walk_shard(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        from_hash: u64,
        now: Now,
        visit: &mut Visit<'_>,
    ) -> ControlFlow<()> {
        let mut next = Some(from_hash);
        while let Some(from) = next {
            let mut shard = self.shards[number].lock();
            if from > shard.last_hash(&self.shared) {
                break;
            }
            let from = from.max(shard.first_hash(&self.shared));
            selected.begin_lock(from)?;
            let held = self.walk_under_lock(selected, &mut shard, from, now, visit);
            selected.end_lock(shard);
            next = held?;
        }
        ControlFlow::Continue(())
    }

    /// Passes a shard's live records that carry any of `tags` to `visit`, in no particular order, and says whether each
    /// also matches the pattern. It uses the tag index, so other records cost nothing.
    pub(crate) fn walk_tagged(
        &self,
        number: usize,
        selected: &mut Selected<'_>,
        tags: &[&str],
        now: Now,
        visit: &mut dyn FnMut(&Slot, bool),
    ) -> ControlFlow<()> {
        let tagged = self.tagged_slots(number, selected.info.number, tags);
        selected.examined += tagged.slots.len();
        for slots in tagged.slots.chunks(SLOTS_PER_LOCK) {
            let mut shard = self.shards[number].lock();
            selected.begin_lock(shard.first_hash(&self.shared))?;
            let served = selected.serve(&mut shard);
            let slots = slots.iter().filter_map(|at| shard.still_tagged(*at, selected.info.number, tags));
            let is_shown = |slot: &&Slot| served.holds(&self.shared, slot.hash) && shard.is_visible(slot, now);
            slots.filter(is_shown).for_each(|slot| visit(slot, selected.matches(slot)));
            MutexGuard::unlock_fair(shard);
        }
        ControlFlow::Continue(())
    }

    /// Returns the slots of a space's records in one shard that carry any of the tags, without duplicates. A record
    /// that does so throughout the call is included, because it keeps its slot.
    pub(crate) fn tagged_slots(&self, number: usize, space: u16, tags: &[&str]) -> PinnedSlots {
        let mut pinned = self.shards[number].lock().pin();
        let mut next = (!tags.is_empty()).then_some(0);
        while let Some(from) = next {
            let shard = self.shards[number].lock();
            let (mut found, end) = shard.some_tagged_slots(space, tags, from);
            MutexGuard::unlock_fair(shard);
            found.sort_unstable();
            found.dedup();
            pinned.slots.append(&mut found);
            next = end;
        }
        pinned
    }

    /// Counts a shard's live records from its per-range counters. Returns `None` if a walk is needed, because there is
    /// a pattern or the counters may include expired records.
    pub(crate) fn count_by_sums(&self, number: usize, selected: &mut Selected<'_>, now: Now) -> Option<u64> {
        if selected.has_pattern() {
            return None;
        }
        let mut shard = self.shards[number].lock();
        if shard.next_due <= now.mono_ms {
            shard.expire(&self.shared, now.mono_ms, &mut (SLOTS_PER_LOCK as u32));
        }
        if shard.field_schedule.may_have_due(now.wall_ms) {
            shard.sweep_fields(&self.shared, &self.view.load(), now, &mut (SLOTS_PER_LOCK as u32));
        }
        let space = selected.info.number;
        let keeps_expired = shard.space_at(space).is_some_and(|space| space.keeps_expired_until_ms > now.mono_ms);
        if shard.next_due <= now.mono_ms || keeps_expired || shard.field_schedule.may_have_due(now.wall_ms) {
            return None;
        }
        selected.begin_lock(shard.first_hash(&self.shared)).continue_value()?;
        let served = selected.serve(&mut shard);
        let parts = shard.parts.iter().zip(&served.epochs).filter(|(_, epoch)| epoch.is_some());
        // If a range's records have not been added to the expiry wheel yet, its counter may include expired ones. The
        // sum is then `None`, so that the caller walks the records instead.
        parts.map(|(part, _)| (part.is_listed && !part.is_entering_lists()).then(|| part.items(Some(space)))).sum()
    }

    /// Visits as many buckets as one lock acquisition allows. Returns the hash at which to continue, or `None` at the
    /// end of the shard.
    fn walk_under_lock(
        &self,
        selected: &mut Selected<'_>,
        shard: &mut Shard,
        from_hash: u64,
        now: Now,
        visit: &mut Visit<'_>,
    ) -> ControlFlow<(), Option<u64>> {
        let served = selected.serve(shard);
        let number = selected.info.number;
        let (mut examined, mut from) = (0, from_hash);
        let (mut found, mut unfetched_from) = (Vec::new(), Some(0));
        #[cfg(test)]
        let mut buckets = 0;
        while examined < SLOTS_PER_LOCK {
            let Some(space) = shard.space_at(number) else { return ControlFlow::Continue(None) };
            let Some(requested) = served.first_from(&self.shared, from) else { return ControlFlow::Continue(None) };
            from = requested;
            if unfetched_from.is_some_and(|unfetched| unfetched <= from) {
                unfetched_from = space.index.read_ahead(&shard.slots, from, BUCKETS_AHEAD).1;
            }
            let bucket = space.index.bucket_of(from);
            let after = space.index.bucket_end(from, bucket);
            examined += 1;
            found.clear();
            for at in space.index.chain(&shard.slots, bucket) {
                examined += 1;
                selected.examined += 1;
                let slot = shard.slots.get(at);
                let is_wanted = slot.hash >= from && served.holds(&self.shared, slot.hash);
                if is_wanted && selected.selects(shard, slot, now) {
                    found.push(at);
                }
            }
            #[cfg(test)]
            {
                buckets += 1;
                shard.note_examined((examined - buckets) as u32);
            }
            if found.len() > 1 {
                found.sort_unstable_by_key(|at| shard.slots.get(*at).hash);
            }
            if !found.is_empty() {
                let beyond = after.or_else(|| shard.last_hash(&self.shared).checked_add(1));
                visit(shard, &served, &found, beyond)?;
            }
            match after {
                Some(after) => from = after,
                None => return ControlFlow::Continue(None),
            }
        }
        ControlFlow::Continue(Some(from))
    }
}

impl Shard {
    /// Returns a bounded number of slots of each tag, starting at the slot `from`, and the slot at which to continue.
    pub(crate) fn some_tagged_slots(&self, space: u16, tags: &[&str], from: u32) -> (Vec<u32>, Option<u32>) {
        let Some(space) = self.space_at(space) else { return (Vec::new(), None) };
        let of_tags = || tags.iter().map(|tag| space.tags.slots(tag, from));
        let end = of_tags().filter_map(|mut slots| slots.nth(SLOTS_PER_LOCK)).min();
        (of_tags().flat_map(|slots| slots.take_while(|at| end.is_none_or(|end| *at < end))).collect(), end)
    }

    /// Returns the slot if it still holds a record of the space with any of the tags. It may have been freed and reused
    /// while the shard was unlocked.
    pub(crate) fn still_tagged(&self, at: u32, space: u16, tags: &[&str]) -> Option<&Slot> {
        self.slots.live(at).filter(|slot| slot.space == space && slot.block().tags().any(|tag| tags.contains(&tag)))
    }
}

/// Whether an effect changes what a walk returns. An expired record was already hidden by its deadline, and a move
/// between tiers is invisible to clients.
fn is_visible_change(effect: &Effect) -> bool {
    !matches!(
        effect.change,
        Change::Remove { reason: Reason::Expired, .. } | Change::DropCachedValue { .. } | Change::Clean { .. }
    )
}

impl Selected<'_> {
    /// Returns `Break` if the walk should stop.
    pub(crate) fn check_stop(&self) -> ControlFlow<()> {
        if (self.limits.stop)() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Counts a lock acquisition, or returns `Break` if the walk should stop. The first acquisition is always allowed,
    /// so that a walk makes progress however little time it has.
    fn begin_lock(&mut self, from_hash: u64) -> ControlFlow<()> {
        self.begin_lock_if(true, from_hash)
    }

    /// Like [`Selected::begin_lock`], but stops the walk only if `may_stop` is set.
    pub(crate) fn begin_lock_if(&mut self, may_stop: bool, from_hash: u64) -> ControlFlow<()> {
        let flow = if may_stop && self.locks > 0 { self.check_stop() } else { ControlFlow::Continue(()) };
        self.stopped_at = flow.is_break().then_some(from_hash);
        self.has_read = true;
        self.locks = self.locks.wrapping_add(u32::from(flow.is_continue()));
        flow
    }

    /// Notes that a locked shard has no match. That is a read of its records, so it holds only for the ranges that are
    /// served now.
    pub(crate) fn note_skipped(&mut self, shard: &mut Shard) {
        self.has_read = true;
        self.serve(shard);
    }

    /// Hands the lock directly to a waiting thread. After a normal unlock, the walk could relock at once and keep that
    /// thread waiting for half a millisecond. That adds up for a thread that applies a cluster state, which takes a
    /// shard lock once for every range.
    pub(crate) fn end_lock(&self, shard: MutexGuard<'_, Shard>) {
        MutexGuard::unlock_fair(shard);
        if self.locks.is_multiple_of(LOCKS_IN_A_ROW) {
            thread::yield_now();
        }
    }

    fn has_ended_step(&self) -> bool {
        self.examined >= STEP_SLOTS_MIN && self.limits.is_step_over.is_some_and(|is_over| is_over())
    }

    /// Whether there is a pattern that excludes any key.
    pub(crate) fn has_pattern(&self) -> bool {
        self.keys.pattern.is_some()
    }

    /// Whether the walk selects a record of a served range. A read sees only live records. A removal also selects expired
    /// records that are still in their stale window, because those could still be served.
    pub(crate) fn selects(&self, shard: &Shard, slot: &Slot, now: Now) -> bool {
        self.matches(slot)
            && self.tag.is_none_or(|tag| slot.block().tags().any(|own| own == tag))
            && if self.replicas_min == 0 { shard.is_visible(slot, now) } else { shard.is_kept(slot, now.mono_ms) }
    }

    /// Returns the result of a walk that had to be complete, or `DeadlinePassed` if it was stopped.
    pub(crate) fn require_complete<T>(&self, result: T) -> Result<T, Fault> {
        if self.stopped_at.is_some() { Err(Fault::DeadlinePassed) } else { Ok(result) }
    }

    /// Whether the pattern matches the record's key. Without a pattern, the key is not read.
    fn matches(&self, slot: &Slot) -> bool {
        self.keys.pattern.as_ref().is_none_or(|pattern| pattern.matches_stored(slot.block().key_bytes()))
    }

    /// Returns the requested ranges that a locked shard serves now, and marks its other requested ranges as lost.
    pub(crate) fn serve(&mut self, shard: &mut Shard) -> Served {
        let first = usize::from(shard.parts[0].range.id().0);
        let mut served = Served { first, epochs: std::iter::repeat_n(None, shard.parts.len()).collect() };
        let from = self.ranges.partition_point(|wanted| usize::from(wanted.range.0) < first);
        for at in from..self.ranges.len() {
            let wanted = self.ranges[at];
            let Some(part) = shard.parts.get_mut(usize::from(wanted.range.0) - first) else { break };
            let range = &mut part.range;
            let is_served = match self.replicas_min {
                // A primary may serve a read-only walk while it is still taking over. During a clear that is unsafe, so
                // it is then allowed only if the walk has read no records, as in a purge.
                0 if !self.info.is_primary_only || !self.has_read => range.shows_all(wanted.epoch),
                replicas_min => range.serves(wanted.epoch) && range.answering() >= replicas_min,
            };
            if !is_served && self.replicas_min > 0 {
                range.want();
            }
            if is_served && !self.info.is_removed() {
                served.epochs[usize::from(wanted.range.0) - first] = Some(wanted.epoch);
            } else {
                self.lose(wanted.range);
            }
        }
        served
    }

    /// Whether the range is still among the requested ones.
    pub(crate) fn wants(&self, range: RangeId) -> bool {
        self.ranges.binary_search_by_key(&range, |wanted| wanted.range).is_ok()
    }

    /// Excludes a range from those that are reported as done, because this node does not serve it or could not finish
    /// it.
    pub(crate) fn lose(&mut self, range: RangeId) {
        if let Err(place) = self.lost.binary_search(&range) {
            self.lost.insert(place, range);
        }
    }

    /// Excludes all ranges of a shard from those that are reported as done.
    pub(crate) fn lose_all(&mut self, shard: &Shard) {
        for part in &shard.parts {
            self.lose(part.range.id());
        }
    }
}
