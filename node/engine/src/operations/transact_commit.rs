//! Commits what a transaction has staged for a key: under its hold, or from its intent once it has been decided.

use ringhold_model::{
    events::EventNames,
    wire::{Fault, PointOp},
};

use super::{
    admission::WriteSource,
    commit::ReadyToApply,
    context::{RequestContext, Waits},
    transaction_step::TransactionStep,
};
use crate::{
    records::Margin,
    replica::OpResult,
    table::{Difference, Engine, Outcome, Record, Shard, Shared, Staged},
};

impl Shard {
    /// Returns what a commit applies, and the slot of the record that it replaces. Returns `None` if its intent has been applied.
    pub(super) fn to_commit(
        &self,
        shared: &Shared,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
    ) -> Result<Option<(Staged, Option<u32>)>, Fault> {
        if step.is_decided() && self.holds.intent_of(op.hash, step.transaction).is_none() {
            return Ok(None);
        }
        let (mut staged, is_invalidated) = match self.holds.get(op.hash).filter(|hold| step.ends(hold, op)) {
            Some(hold) => (hold.staged.clone(), hold.is_invalidated),
            None if step.is_decided() => self.staged_by_intent(shared, context, op).ok_or(Fault::Malformed)?,
            None => return Err(Fault::HoldLost),
        };
        // A clear or an invalidation hit this key while it was held. The transaction counts as having run before that
        // removal, so the record that it staged is deleted instead of stored.
        if is_invalidated && staged.has_effect() && staged.record.is_some() {
            staged.replace(None);
            staged.names = EventNames::default();
        }
        let existing = self.held_record(context, op, &staged);
        let current = existing.map(|at| self.slots.get(at));
        let version = current.map(|slot| slot.block().version());
        if version != staged.base {
            if existing.is_some() && !step.is_decided() {
                return Err(Fault::HoldLost);
            }
            // The record has been evicted or removed, or a former primary has applied this write but left its intent.
            let survives = matches!(staged.difference, Difference::Whole);
            staged = if survives { Staged { base: version, ..staged } } else { Staged::of(current.map(Record::of)) };
        }
        // The intent of a decided write had enough replicas, and would block its key until they are back.
        if staged.has_effect() && !step.is_decided() {
            context.check_replicas(&self.parts[self.part_index(shared, op.hash)].range)?;
        }
        Ok(Some((staged, existing)))
    }

    /// Removes the intent of a write that has just been ordered, if it had one. The response waits for that too.
    pub(super) fn finish_intent(
        &mut self,
        shared: &Shared,
        context: &RequestContext<'_>,
        (hash, transaction): (u64, u64),
        waits: &mut Waits<'_>,
    ) {
        if self.holds.intent_of(hash, transaction).is_some() {
            shared.recent_commits.note(hash, context.now.mono_ms);
            let (seq, part) =
                (self.remove_intent(shared, context.transactions, (hash, transaction)), self.part_index(shared, hash));
            waits.on(&mut self.parts[part], seq);
        }
    }
}

impl Engine {
    /// Commits a key that only memory keeps.
    pub(super) fn commit(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        let (shared, id) = (&self.shared, step.id);
        let shard = &mut *self.shard_of(op.hash).lock();
        if let Some(known) = self.admit(context, shard, op, (id, WriteSource::Commit), Some(waits))? {
            return Ok(known);
        }
        let part = shard.part_index(shared, op.hash);
        let Some((staged, existing)) = shard.to_commit(shared, context, op, step)? else {
            // This node has applied the intent by itself, and the key may have changed again since.
            waits.on_key(&mut shard.parts[part], op.hash);
            return Ok(Outcome::Committed { version: None, has_written: true });
        };
        let has_written = staged.has_effect();
        // The key has come to involve a backend since the node chose this path. The router's retry takes the other one.
        if has_written
            && self.has_backend_for(context.info, shard, op.hash, op.key.as_bytes())
            && context.info.stores_structures
        {
            return Err(Fault::Busy);
        }
        let reserved = shard.holds.take(op.hash).and_then(|hold| hold.reserved);
        let growth = self.staged_growth(shard, &staged, existing);
        let pool = growth.pool(shard.space(shared, context.info));
        match reserved {
            Some(reserved) if reserved.covers(pool, growth.items, growth.bytes) => {
                reserved.release_but(&shared.total, growth.items, growth.bytes)
            }
            reserved => {
                reserved.into_iter().for_each(|reserved| reserved.release_but(&shared.total, 0, 0));
                let margin = if step.is_decided() { Margin::Overdraft } else { Margin::None };
                self.reserve(pool, growth.items, growth.bytes, margin).map_err(|_| Fault::HoldLost)?;
            }
        }
        if existing.is_none() && has_written {
            // Removing an expired record uses up a version, so do it before reading the version for the result.
            shard.free_hidden_record(shared, (context.info.number, op.hash), op.key.as_bytes(), context.now.mono_ms);
        }
        let next = shard.parts[part].range.next_version();
        let version = if has_written { staged.record.as_ref().map(|_| next) } else { staged.base };
        let ready = ReadyToApply { staged, existing, id, result: OpResult::Committed { version, has_written } };
        let refuse = |fault| if step.is_decided() { fault } else { Fault::HoldLost };
        self.apply_staged(context, shard, op, ready, waits).map_err(refuse)?;
        shard.finish_intent(shared, context, (op.hash, step.transaction), waits);
        Ok(Outcome::Committed { version, has_written })
    }
}
