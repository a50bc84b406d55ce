//! Stages the writes that read their key first, without changing the table. `change_commit` applies the result.
//!
//! Each write is translated into a [`Step`] on a copy of the record. Between the two halves, the node can store the
//! result in a backend (`stored`).

use std::ops::ControlFlow::{self, Break, Continue};

use ringhold_model::{
    OpId, Version,
    events::EventName,
    wire::{Action, Condition, Edit, Fault, HOLD_MS, NewRecord, PointOp, Step},
};

use super::{
    admission::WriteSource,
    check::{check_conditions, check_edit, unmet},
    context::{RequestContext, Waits},
    lookups::Lookups,
    naming::edit_names,
    stage::Stage,
    transaction_step::TransactionStep,
};
use crate::{
    records::Block,
    replica::{Members, OpResult},
    table::{Engine, Item, KeptResult, Outcome, Staged},
};

/// One or more writes to a key that have been evaluated, and that will become at most one effect.
#[derive(Debug)]
pub struct StagedChange {
    pub(super) staged: Staged,
    /// One entry for each write. There is at least one.
    pub(super) writes: Vec<StagedWrite>,
    /// The size of the value before the change.
    pub(super) former_size: u64,
    /// The new record with its plain value, once the node has asked for its row.
    pub(super) plain: Option<Block>,
}

/// The result of one write. The version in it is a placeholder until the commit.
#[derive(Debug)]
pub(super) struct StagedWrite {
    pub kept: KeptResult,
    pub outcome: Outcome,
    pub lookups: Lookups,
}

impl Engine {
    /// Executes a change of an item that only memory keeps. It starts again if another write gets in between.
    pub(super) fn change_in_memory(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        loop {
            let mut change = match self.begin_change(context, op, Some(waits))? {
                Break(known) => return Ok(known),
                Continue(change) => change,
            };
            if change.staged.names_tiers() && change.staged.has_effect() {
                return Err(Fault::Busy);
            }
            match self.apply_change(context, op, &mut change, waits) {
                Err(Fault::NotCommitted) => {}
                applied => return applied,
            }
        }
    }

    /// Admits and stages a change's first write. Breaks with the earlier outcome if it has been applied before.
    pub(super) fn begin_change(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        waits: Option<&mut Waits<'_>>,
    ) -> Result<ControlFlow<Outcome, StagedChange>, Fault> {
        let (id, commit) = (context.id_of(op)?, context.commit_step(op));
        let mut shard = self.shard_of(op.hash).lock();
        let source = if commit.is_some() { WriteSource::Commit } else { WriteSource::Standalone };
        if let Some(known) = self.admit(context, &mut shard, op, (id, source), waits)? {
            return Ok(Break(known));
        }
        let current = shard.find_current(context.info.number, op.hash, op.key.as_bytes());
        let former_size = current.map_or(0, |at| Item::of(shard.slots.get(at), context.info, context.now).info().size);
        let change = |staged, writes| StagedChange { staged, writes, former_size, plain: None };
        if let Some(step) = commit {
            // The hold or the intent stays, and so keeps readers waiting while the row is written.
            if let Some(hold) = shard.holds.get_mut(op.hash).filter(|hold| step.ends(hold, op)) {
                hold.ends_at_ms = hold.ends_at_ms.max(context.now.mono_ms + HOLD_MS);
            }
            let Some((staged, _)) = shard.to_commit(&self.shared, context, op, step)? else {
                return Ok(Break(Outcome::Committed { version: None, has_written: true }));
            };
            let outcome = Outcome::Committed { version: None, has_written: staged.has_effect() };
            return Ok(Continue(change(staged, vec![self.staged_write(context, id, outcome)])));
        }
        let staged = self.stage(context, &mut shard, op).map(|(staged, _)| staged);
        let token = context.token(&self.shared, &shard, op);
        drop(shard);
        let applied = staged.and_then(|mut staged| {
            let outcome = Stage { engine: self, context, op, staged: &mut staged }.apply_action(token)?;
            Ok((staged, outcome))
        });
        let (staged, outcome) = match applied {
            // The router will run the program itself. Remembering that keeps a delayed first attempt from running it here too.
            Err(fault) if fault.is_declined() => (Staged::of(None), Outcome::Failed(fault)),
            applied => applied?,
        };
        Ok(Continue(change(staged, vec![self.staged_write(context, id, outcome)])))
    }

    /// Adds a further write to a change. Returns false, and changes nothing, unless the write is new and succeeds.
    pub(super) fn extend_change(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        change: &mut StagedChange,
    ) -> bool {
        let Ok(id) = context.id_of(op) else { return false };
        let admitted = self.admit(context, &mut self.shard_of(op.hash).lock(), op, (id, WriteSource::Standalone), None);
        if !matches!(admitted, Ok(None)) || change.writes.iter().any(|write| write.kept.op.id == id) {
            return false;
        }
        let mut staged = change.staged.clone();
        let Ok(outcome) = (Stage { engine: self, context, op, staged: &mut staged }).apply_action(None) else {
            return false;
        };
        // Without an effect, the replicas would not learn the results, and a retry after a failover would repeat a write.
        if change.staged.has_effect() && !staged.has_effect() {
            return false;
        }
        change.staged = staged;
        change.writes.push(self.staged_write(context, id, outcome));
        true
    }

    /// Pairs an outcome with the result that a retry gets.
    pub(super) fn staged_write(&self, context: &RequestContext<'_>, id: OpId, outcome: Outcome) -> StagedWrite {
        let (mut reply, mut lookups) = (None, Lookups::NONE);
        let result = match outcome {
            Outcome::Stored { version, ttl_ms, strategy, .. } => OpResult::Stored { version, ttl_ms, strategy },
            Outcome::Swapped { version, ttl_ms, strategy, ref previous, .. } => {
                OpResult::Swapped { version, ttl_ms, strategy, found: previous.is_some() }
            }
            Outcome::Counted { value, version, ttl_ms, .. } => OpResult::Counted { value, version, ttl_ms },
            Outcome::Touched { version, ttl_ms } => OpResult::Touched { version, ttl_ms },
            Outcome::Edited { version, added, changed, removed, length, .. } => {
                OpResult::Edited { version, members: Members { added, changed, removed, length } }
            }
            Outcome::Ran { ref replies, has_written } => {
                let (kept, sealed) = self.sealed_reply(context, id, replies);
                (reply, lookups) = (sealed.map(Vec::from), context.lookups.get());
                OpResult::Ran { reply: kept, has_written }
            }
            Outcome::Committed { version, has_written } => OpResult::Committed { version, has_written },
            Outcome::Conflict(conflict) => OpResult::Conflict(conflict),
            Outcome::Failed(_) => OpResult::Declined,
            _ => OpResult::Missed,
        };
        StagedWrite { kept: KeptResult { op: context.op_record(id, result), reply }, outcome, lookups }
    }
}

impl RequestContext<'_> {
    fn id_of(&self, op: &PointOp<'_>) -> Result<OpId, Fault> {
        Ok(OpId { router: self.router, n: op.action.n().ok_or(Fault::Malformed)? })
    }

    /// Returns the operation as a step if it commits a transaction.
    pub(super) fn commit_step<'a>(&self, op: &'a PointOp<'a>) -> Option<TransactionStep<'a>> {
        let Action::Transact { n, transaction, acquires, ref step } = op.action else { return None };
        Some(TransactionStep { id: OpId { router: self.router, n }, transaction, acquires, step })
    }
}

impl Stage<'_> {
    /// Applies the operation's action if its conditions hold. `token` is that of the key's claim.
    fn apply_action(self, token: Option<Version>) -> Result<Outcome, Fault> {
        let Self { engine, context, op, staged } = self;
        let (step, when) = match &op.action {
            Action::Swap { record, .. } => {
                (Step::Set(NewRecord { when: Vec::new(), ..NewRecord::clone(record) }), &record.when)
            }
            &Action::Increment { by, initial, ref record, .. } => {
                let bounds = record.when.iter().filter(|condition| matches!(condition, Condition::SumWithin { .. }));
                let bounded = NewRecord { when: bounds.cloned().collect(), ..record.clone() };
                (Step::Increment { by, initial, record: bounded }, &record.when)
            }
            Action::Touch { ttl, when, .. } => (Step::Touch(*ttl), when),
            Action::Edit { edit, .. } => {
                check_edit(context, op.key, edit)?;
                (Step::Edit(Edit { when: Vec::new(), ..edit.clone() }), &edit.when)
            }
            Action::Run { program, when, .. } => (Step::Run(program.clone()), when),
            _ => return Err(Fault::Malformed),
        };
        check_conditions(when)?;
        // A stored hash that has only lost expired fields still has the version that clients have seen.
        if let Some(conflict) = unmet(when, staged.base.filter(|_| staged.record.is_some()), token) {
            return Ok(Outcome::Conflict(conflict));
        }
        let stage = Stage { engine, context, op, staged: &mut *staged };
        let former = stage.item();
        Ok(match (stage.apply_step(&step)?, &step) {
            (Outcome::Stored { version, ttl_ms, strategy, copies }, _) => {
                Outcome::Swapped { version, ttl_ms, strategy, copies, previous: former.map(Box::new) }
            }
            (Outcome::Edited { length: 0, .. }, _) if former.is_none() => Outcome::Miss,
            (outcome @ Outcome::Edited { added, changed, removed, .. }, Step::Edit(edit)) => {
                if added + changed + removed > 0 {
                    staged.add_names(edit_names(edit));
                }
                if edit.ttl.is_some() && staged.record.as_ref().is_some_and(|record| record.deadline_ms != 0) {
                    staged.add_names(EventName::Expire.into());
                }
                outcome
            }
            (outcome, _) => outcome,
        })
    }
}
