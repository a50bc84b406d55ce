//! Reads of single keys. A request that contains only reads is grouped by shard, so that each lock is taken once per
//! batch. The eviction policies still see the accesses in request order.

use std::iter;

use ringhold_model::{
    fail_point::FailPoint,
    wire::{Action, Fault, PointOp},
};

use super::{
    context::RequestContext,
    deferred::Deferred,
    lookups::{Lookups, is_counted_later},
};
use crate::{
    records::Slot,
    simulation::EventKind,
    table::{Access, Engine, Item, Now, Outcome, PrefetchTarget, ROUND, Shard, can_expire_fields},
};

/// The most expired fields of a hash that a replica leaves out of a read. It would repeat that work for every read, so it
/// sends the reader to the primary instead, which removes the fields for good.
const HIDDEN_FIELDS_MAX: u64 = 256;

impl Engine {
    /// Executes a request that contains only reads.
    pub(crate) fn read_all(&self, context: &RequestContext<'_>, ops: &[PointOp<'_>]) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(ops.len());
        let mut deferred = Deferred::default();
        for ops in ops.chunks(ROUND) {
            let first = outcomes.len();
            outcomes.resize_with(first + ops.len(), || Outcome::Miss);
            let round = &mut outcomes[first..];
            self.read_round(context, ops, round);
            for (op, outcome) in iter::zip(ops, round) {
                match deferred.behind(op.hash) {
                    Some(fault) => *outcome = Outcome::Failed(fault),
                    None => deferred.note(op.hash, outcome),
                }
            }
        }
        outcomes
    }

    fn read_round(&self, context: &RequestContext<'_>, ops: &[PointOp<'_>], outcomes: &mut [Outcome]) {
        let first_tick = self.shared.ticks(ops.len() as u64);
        let target = |at: usize| PrefetchTarget::key(Access::Read, context.info.number, ops[at].hash);
        for (shard, indexes) in self.prefetch_round(ops.len(), target).each() {
            let mut shard = self.shards[shard].lock();
            let has_lease = self.has_lease();
            for at in indexes {
                let outcome = self.read_in(context, &mut shard, &ops[at], first_tick + at as u64, has_lease);
                outcomes[at] = outcome.unwrap_or_else(Outcome::Failed);
            }
        }
    }

    /// Returns a number of milliseconds during which no transaction has written a key with one of these hashes (rule S10).
    pub fn commit_age_ms<I: IntoIterator<Item = u64>>(&self, hashes: impl FnOnce() -> I, now: Now) -> u64 {
        self.shared.recent_commits.age_ms(hashes, now.mono_ms)
    }

    /// Reads one key.
    pub(crate) fn read(&self, context: &RequestContext<'_>, op: &PointOp<'_>) -> Result<Outcome, Fault> {
        let mut shard = self.shard_of(op.hash).lock();
        self.read_in(context, &mut shard, op, self.shared.tick(), self.has_lease())
    }

    /// Whether the records of a locked shard may be read (rule L8). No write changes them until it is unlocked, so a read
    /// returns what was current at this check, however long the thread pauses afterwards.
    fn has_lease(&self) -> bool {
        self.shared.lease.holds_now() || FailPoint::ReadWithoutLease.is_set()
    }

    /// Reads a key as the range's primary, or as an in-sync replica if the router allows that.
    fn read_in(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        tick: u64,
        has_lease: bool,
    ) -> Result<Outcome, Fault> {
        if context.info.is_removed() {
            return Err(Fault::UnknownNamespace);
        }
        let part = shard.part_index(&self.shared, op.hash);
        let range = &shard.parts[part].range;
        match range.check(op.epoch, context.view) {
            Ok(()) => {
                self.check_not_held(context, shard, part, op)?;
                if has_lease { Ok(self.read_at_primary(context, shard, part, op, tick)) } else { Err(Fault::NoLease) }
            }
            // During its takeover, a new primary serves reads like a replica. This is safe because no client can have
            // seen a write that is newer than those that this node knows to be committed (rule L9).
            Err(fault) if range.is_in_sync() && (context.any_replica || fault == Fault::Busy) => {
                if !has_lease {
                    return Err(Fault::NoLease);
                }
                let shown = range.check_copy().and_then(|()| self.read_at_replica(context, shard, part, op));
                shown.map_err(|not_yet| if context.any_replica { not_yet } else { fault })
            }
            Err(fault) => Err(fault),
        }
    }

    /// Fails a read with `Held` while a transaction is writing its key, and afterwards until the replicas have
    /// acknowledged that transaction's commit. Otherwise the read would return the old record, although the
    /// transaction's writes to other keys may be visible already.
    #[inline(always)]
    fn check_not_held(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        part: usize,
        op: &PointOp<'_>,
    ) -> Result<(), Fault> {
        let is_held = shard.holds.blocks_reads(&self.shared.total, context.info.number, op.hash, context.now.mono_ms);
        let is_committing = shard.parts[part].uncommitted_transaction(op.hash).is_some();
        if (is_held && !FailPoint::ReadHeldKeys.is_set())
            || (is_committing && !FailPoint::ReadBeforeTransactionCommits.is_set())
        {
            return Err(Fault::Held);
        }
        Ok(())
    }

    /// Reads at the primary. If the key has uncommitted writes, this returns the record from before them (rule S5).
    fn read_at_primary(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        part: usize,
        op: &PointOp<'_>,
        tick: u64,
    ) -> Outcome {
        let (shared, now, info, counts) = (&self.shared, context.now, context.info, op.action.is_access());
        let takes_stale = matches!(op.action, Action::Latest | Action::PeekLatest);
        let uncommitted = shard.parts[part].uncommitted(info.key(), op.hash, op.key.as_bytes());
        if let Some(effect) = uncommitted.filter(|_| !FailPoint::PrimaryShowsUncommitted.is_set()) {
            let generation = shard.generation(info);
            let shown = effect
                .before
                .as_ref()
                .filter(|record| effect.generation == generation && !record.is_due(now, takes_stale));
            let shown = shown.and_then(|record| Item::from_record(record, op.hash, info, now).without_due_fields(now));
            if counts && !is_counted_later(&op.action, shown.as_ref().map(|item| &item.block)) {
                shard.count_lookups(shared, (info, op), Lookups::NONE.and(shown.is_some()), now.mono_ms);
            }
            return shown.map_or(Outcome::Miss, Outcome::Hit);
        }
        let stored = shard.find(info.number, op.hash, op.key.as_bytes());
        let mut found = stored.and_then(|at| shard.keep_if_live(shared, (at, op.hash), now.mono_ms));
        if found.is_none() && takes_stale {
            let kept = shard.find(info.number, op.hash, op.key.as_bytes());
            found = kept.filter(|at| shard.is_kept(shard.slots.get(*at), now.mono_ms));
        }
        if let Some(at) = found.filter(|at| shard.slots.get(*at).block().due_fields(now.wall_ms) > 0) {
            let slot = shard.slots.get(at);
            if shard.is_live(slot, now.mono_ms)
                && can_expire_fields(slot.block(), now)
                && shard.may_remove(shared, op.hash)
            {
                shard.expire_fields(shared, info, at, now, usize::MAX);
                return self.read_at_primary(context, shard, part, op, tick);
            }
            found.take_if(|at| shard.slots.get(*at).block().has_only_due_fields(now.wall_ms));
        }
        if !counts {
            return found.map_or(Outcome::Miss, |at| hit(context, shard.slots.get(at)));
        }
        if !is_counted_later(&op.action, found.map(|at| shard.slots.get(at).block())) {
            shard.space(shared, info).count_read(op.hash, op.key.as_bytes(), found.is_some(), now.mono_ms);
            shard.sample_read(shared, (info, op.hash), EventKind::of_read(found), found, now.mono_ms);
            match (found, stored) {
                (Some(_), _) => {}
                (None, Some(_)) => shard.count_miss(shared, (info, op.hash), op.key.as_bytes(), now.mono_ms),
                (None, None) => shard.count_absence(shared, (info, op.hash), now.mono_ms),
            }
        }
        let Some(at) = found else { return Outcome::Miss };
        shard.access_at_primary((info, part), at, tick, now.wall_ms);
        hit(context, shard.slots.get(at))
    }

    /// Reads at a replica, which responds only if it knows that the key's last write is committed, and the key has no intent.
    fn read_at_replica(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        part: usize,
        op: &PointOp<'_>,
    ) -> Result<Outcome, Fault> {
        let (now, info) = (context.now, context.info);
        let is_committed = shard.parts[part].uncommitted(info.key(), op.hash, op.key.as_bytes()).is_none();
        let has_intent = shard.holds.intent(op.hash).is_some() && !FailPoint::ReplicasIgnoreIntents.is_set();
        if info.is_primary_only || has_intent || (!is_committed && !FailPoint::CopyShowsUncommitted.is_set()) {
            return Err(Fault::NotCommitted);
        }
        let is_shown = |at: &u32| match op.action {
            Action::Latest | Action::PeekLatest => shard.is_kept(shard.slots.get(*at), now.mono_ms),
            _ => shard.is_live(shard.slots.get(*at), now.mono_ms),
        };
        let mut found = shard.find(info.number, op.hash, op.key.as_bytes()).filter(is_shown);
        found.take_if(|at| shard.slots.get(*at).block().has_only_due_fields(now.wall_ms));
        if found.is_some_and(|at| shard.slots.get(at).block().due_fields(now.wall_ms) > HIDDEN_FIELDS_MAX) {
            return Err(Fault::NotCommitted);
        }
        if op.action.is_access() {
            if !is_counted_later(&op.action, found.map(|at| shard.slots.get(at).block())) {
                shard.count_replica_read(&self.shared, (info, op), found.is_some(), now.mono_ms);
                if found.is_none() {
                    shard.count_miss(&self.shared, (info, op.hash), op.key.as_bytes(), now.mono_ms);
                }
            }
            shard.access_at_replica((info, op.hash), found, now.wall_ms);
        }
        Ok(found.map_or(Outcome::Miss, |at| hit(context, shard.slots.get(at))))
    }
}

/// Returns the outcome of a read that has found the record in `slot`.
#[inline(always)]
fn hit(context: &RequestContext<'_>, slot: &Slot) -> Outcome {
    Item::of(slot, context.info, context.now).without_due_fields(context.now).map_or(Outcome::Miss, Outcome::Hit)
}
