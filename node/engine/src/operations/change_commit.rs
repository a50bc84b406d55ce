//! Applies a staged change as one effect, provided that its key still has the record that it was staged on.

use ringhold_model::{
    Version,
    wire::{Fault, PointOp},
};

use super::{
    admission::WriteSource,
    change::{StagedChange, StagedWrite},
    commit::ReadyToApply,
    context::{RequestContext, Waits},
    room::{Growth, Shortfall},
    transaction_step::TransactionStep,
};
use crate::{
    records::Margin,
    replica::OpResult,
    table::{Engine, Item, KeptResult, Outcome, Shard, Staged},
};

impl Engine {
    /// Commits a change, and returns the outcome of its last write, to which `context` and `op` belong.
    ///
    /// # Errors
    /// `NotCommitted` if the record has changed since the change was staged. A failure leaves the change as it was.
    pub(super) fn apply_change(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        change: &mut StagedChange,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        self.with_room(context, op, |margin| self.attempt_change(context, op, change, margin, waits))
    }

    fn attempt_change(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        change: &mut StagedChange,
        margin: Margin,
        waits: &mut Waits<'_>,
    ) -> Result<Result<Outcome, Shortfall>, Fault> {
        let (shared, commit) = (&self.shared, context.commit_step(op));
        let shard = &mut *self.shard_of(op.hash).lock();
        let StagedWrite { kept: KeptResult { op: last, .. }, outcome, .. } = change.last();
        let source = if commit.is_some() { WriteSource::Commit } else { WriteSource::Standalone };
        if let Some(known) = self.admit(context, shard, op, (last.id, source), Some(waits))? {
            return Ok(Ok(known));
        }
        if let Outcome::Failed(declined) = outcome {
            return self
                .finish_without_effect(context, shard, op, (last.id, last.result), waits)
                .and(Err(declined.clone()));
        }
        // A hold that has expired is not needed, because the node has kept the key locked.
        let hold = shard.holds.get_mut(op.hash).filter(|hold| commit.is_some_and(|step| step.ends(hold, op)));
        let (is_held, is_invalidated) = (hold.is_some(), hold.as_ref().is_some_and(|hold| hold.is_invalidated));
        hold.and_then(|hold| hold.reserved.take()).into_iter().for_each(|room| room.release_but(&shared.total, 0, 0));
        let existing = match commit {
            Some(_) => shard.held_record(context, op, &change.staged),
            None => shard.find_for_write(shared, context.info, (op.hash, op.key.as_bytes()), context.now),
        };
        let stores = change.staged.has_effect() && change.staged.record.is_some();
        let decided = commit.filter(TransactionStep::is_decided);
        // Without a hold, only the intent shows that an invalidation or a clear has come while the row was written.
        let is_void =
            |step| matches!(shard.to_commit(shared, context, op, step), Ok(Some((Staged { record: None, .. }, _))));
        let is_invalidated = is_invalidated || (stores && !is_held && decided.is_some_and(is_void));
        if existing.map(|at| shard.slots.get(at).block().version()) != change.staged.base || (is_invalidated && stores)
        {
            return Err(Fault::NotCommitted);
        }
        self.keep_replaced(context, change)?;
        if stores {
            let (growth, margin) = context.terms_of(op, self.change_growth(shard, change, existing), margin);
            if let Err(shortfall) = self.reserve_room(context, shard, op.hash, &growth, margin)? {
                return Ok(Err(shortfall));
            }
        }
        if is_held {
            shard.holds.take(op.hash);
        }
        let outcome = self.order_change(context, shard, op, (change, existing), waits)?;
        commit.into_iter().for_each(|step| shard.finish_intent(shared, context, (op.hash, step.transaction), waits));
        Ok(Ok(outcome))
    }

    /// Keeps the item that a swap replaces, so that a retry gets it too.
    pub(super) fn keep_replaced(&self, context: &RequestContext<'_>, change: &StagedChange) -> Result<(), Fault> {
        let StagedWrite { kept, outcome: Outcome::Swapped { previous: Some(item), .. }, .. } = change.last() else {
            return Ok(());
        };
        let (item, charge, namespace) = (Item::clone(item), (self.shared.charge)(&item.block), context.info.namespace);
        self.shared.stored_replies.keep(kept.op.id, context.lowest_open, namespace, item, charge, context.now.mono_ms)
    }

    /// Returns the room that a change needs. A stored item counts against the quota only if its value gets longer, so that
    /// caching it does not. A counter's further digits do not count either.
    pub(super) fn change_growth(&self, shard: &Shard, change: &StagedChange, existing: Option<u32>) -> Growth {
        let growth = self.staged_growth(shard, &change.staged, existing);
        let stub = change.staged.record.as_ref().and_then(|record| record.block.stub());
        let is_counter = matches!(change.last().outcome, Outcome::Counted { .. });
        let is_exempt = existing.is_some() && stub.is_some_and(|stub| is_counter || stub.size <= change.former_size);
        if is_exempt { growth.outside_quota() } else { growth }
    }

    /// Gives a change whose room is reserved its version, and remembers the results of all its writes.
    fn order_change(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (change, existing): (&mut StagedChange, Option<u32>),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        let (shared, now_ms, namespace) = (&self.shared, context.now.mono_ms, context.info.namespace);
        let (part, has_effect) = (shard.part_index(shared, op.hash), change.staged.has_effect());
        if !has_effect && !shared.lease.holds_now() {
            return Err(Fault::NoLease);
        }
        if existing.is_none() && has_effect {
            // Removing an expired record uses up a version, so do it before reading the version for the result.
            shard.free_hidden_record(shared, (context.info.number, op.hash), op.key.as_bytes(), now_ms);
        }
        let staged = std::mem::replace(&mut change.staged, Staged::of(None));
        let version = if has_effect {
            staged.record.as_ref().map(|_| shard.parts[part].range.next_version())
        } else {
            staged.base
        };
        change.writes.iter().for_each(|write| shard.count_lookups(shared, (context.info, op), write.lookups, now_ms));
        let mut results: Vec<KeptResult> = change.writes.iter().map(|write| write.kept.clone()).collect();
        let (last, earlier) = results.split_last_mut().expect("a change has a write");
        let (id, result) = (last.op.id, with_version(last.op.result, version, staged.base));
        last.op.result = result;
        earlier.iter().for_each(|kept| kept.remember(shared, &mut shard.parts[part], namespace, now_ms));
        last.keep_reply(shared, namespace, now_ms);
        if !has_effect && matches!(result, OpResult::Conflict(_)) {
            return self.finish_without_effect(context, shard, op, (id, result), waits);
        }
        if !has_effect && change.last().lookups == super::lookups::Lookups::NONE {
            shard.count_use(shared, (context.info, op));
        }
        shard.shared_results = (results.len() > 1).then(|| KeptResult::encode(&results));
        let applied = self.apply_staged(context, shard, op, ReadyToApply { staged, existing, id, result }, waits);
        shard.shared_results = None;
        applied.map(|()| match &change.last().outcome {
            ran @ Outcome::Ran { .. } => ran.clone(),
            _ => self.outcome(id, result, shard.parts[part].range.copies()),
        })
    }
}

impl RequestContext<'_> {
    /// Returns the terms on which a write reserves its room. A transaction's steps have passed the quota, and a decided write may
    /// exceed the limit once it has tried to evict.
    pub(super) fn terms_of(&self, op: &PointOp<'_>, growth: Growth, margin: Margin) -> (Growth, Margin) {
        let Some(commit) = self.commit_step(op) else { return (growth, margin) };
        let may_overdraw = commit.is_decided() && margin != Margin::Replicas;
        (growth.outside_quota(), if may_overdraw { Margin::Overdraft } else { margin })
    }
}

impl StagedChange {
    pub(super) fn last(&self) -> &StagedWrite {
        self.writes.last().expect("a change has a write")
    }
}

/// Completes a result with the `new` version of its record. A record that was removed is reported with its `former` one.
fn with_version(mut result: OpResult, new: Option<Version>, former: Option<Version>) -> OpResult {
    match &mut result {
        OpResult::Stored { version, .. }
        | OpResult::Swapped { version, .. }
        | OpResult::Counted { version, .. }
        | OpResult::Touched { version, .. }
        | OpResult::Edited { version, .. } => *version = new.or(former).unwrap_or_default(),
        OpResult::Committed { version, .. } => *version = new,
        OpResult::Conflict(_)
        | OpResult::Deleted { .. }
        | OpResult::Missed
        | OpResult::Ran { .. }
        | OpResult::Declined => {}
    }
    result
}
