//! The steps of transactions on several keys: acquiring a hold, staging reads and writes under it, and releasing it.
//!
//! A step that stages a write also reserves its room, so that a commit is never refused for limits or quota. Decisions 22 and 63 have the
//! protocol.

use std::sync::Arc;

use ringhold_model::{
    RouterId,
    wire::{Allotted, Fault, GRANT_MIN_MS, HOLD_MS, PointOp, Step},
};

use super::{
    context::{RequestContext, Waits},
    lookups::Lookups,
    room::Shortfall,
    stage::Stage,
    transaction_step::TransactionStep,
};
use crate::{
    records::{Budget, Margin},
    table::{Engine, Hold, Outcome, Reservation, Shard, Shared, Staged},
};

impl Shard {
    /// Renews all holds of a transaction. Fails at the first one that a [`Step::Hold`] could not renew either.
    fn renew_holds(&mut self, shared: &Shared, owner: (RouterId, u64), now_ms: u64) -> Result<(), Fault> {
        let is_closed = |hash| self.holds.is_closed(self.part_index(shared, hash), now_ms);
        if self.holds.iter().any(|(hash, hold)| hold.owner == owner && is_closed(hash)) {
            return Err(Fault::HoldLost);
        }
        for hold in self.holds.iter_mut().filter(|hold| hold.owner == owner) {
            if hold.is_over(now_ms) || hold.is_invalidated || hold.is_fenced {
                return Err(Fault::HoldLost);
            }
            hold.ends_at_ms = now_ms + HOLD_MS;
        }
        Ok(())
    }
}

impl Engine {
    /// Executes one step of a transaction.
    pub(crate) fn transact(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        match step.step {
            Step::Commit | Step::Apply => self.commit(context, op, step, waits),
            Step::Decide { resets, ranges } => self.store_decision(context, op, step, (*resets, ranges), waits),
            Step::Release => self.release(context, op, step),
            Step::HoldAll => {
                self.transact(context, op, TransactionStep { step: &Step::Hold, ..step }, waits)?;
                let (owner, now_ms) = ((step.id.router, step.transaction), context.now.mono_ms);
                for shard in &self.shards {
                    shard.lock().renew_holds(&self.shared, owner, now_ms)?;
                }
                Ok(Outcome::Miss)
            }
            // The first attempt may have been executed. Restarting the transaction is simpler than finding out, and
            // equally safe.
            _ if context.retry => Err(Fault::HoldLost),
            Step::Prepare(anchor) => self.prepare_intent(context, op, step, *anchor, waits),
            _ => {
                let mut lacking = None;
                let result = self.with_room(context, op, |margin| {
                    let attempted = self.attempt_step(context, op, (step, margin), waits)?;
                    lacking = attempted.as_ref().err().and_then(|shortfall| shortfall.needs);
                    Ok(attempted)
                });
                match (result, lacking) {
                    (Err(fault), Some(lacking)) if fault.lacks_room() => {
                        self.check_transaction_fits(context, step, lacking).and(Err(fault))
                    }
                    (result, _) => result,
                }
            }
        }
    }

    fn release(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
    ) -> Result<Outcome, Fault> {
        let shard = &mut *self.shard_of(op.hash).lock();
        if shard.holds.get(op.hash).is_some_and(|hold| step.continues(hold, op)) {
            shard.holds.take(op.hash).into_iter().for_each(|hold| hold.discard(&self.shared.total));
        }
        if shard.holds.intent_of(op.hash, step.transaction).is_some_and(|intent| intent.n < step.id.n) {
            context.check_serves(self, shard, op)?;
            shard.remove_intent(&self.shared, context.transactions, (op.hash, step.transaction));
        }
        Ok(Outcome::Miss)
    }

    /// Returns `TransactionTooLarge` if the room that the transaction has already reserved, plus the given items and
    /// bytes, exceeds a limit. Retrying such a transaction would not help.
    fn check_transaction_fits(
        &self,
        context: &RequestContext<'_>,
        step: TransactionStep<'_>,
        (mut items, mut bytes): (u64, u64),
    ) -> Result<(), Fault> {
        let (pool, owner) = (&context.info.pool, (step.id.router, step.transaction));
        for shard in &self.shards {
            let shard = shard.lock();
            let own = shard.holds.iter().filter(|(_, hold)| hold.owner == owner);
            let reservations = own.filter_map(|(_, hold)| hold.reserved.as_ref());
            for reserved in reservations.filter(|reserved| Arc::ptr_eq(&reserved.pool, pool)) {
                (items, bytes) = (items + reserved.items, bytes + reserved.bytes);
            }
        }
        let budgets = pool.budget.iter().chain(pool.is_in_total.then_some(&self.shared.total));
        if let Some(max) = budgets.map(Budget::max_items).find(|max| (1..items).contains(max)) {
            return Err(Fault::TransactionTooLarge { what: Allotted::Items, needed: items, max });
        }
        self.check_fits(pool, bytes).map_err(|fault| match fault {
            Fault::TooLarge { max, .. } => Fault::TransactionTooLarge { what: Allotted::Memory, needed: bytes, max },
            other => other,
        })
    }

    fn attempt_step(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        (step, margin): (TransactionStep<'_>, Margin),
        waits: &mut Waits<'_>,
    ) -> Result<Result<Outcome, Shortfall>, Fault> {
        let (shared, now_ms) = (&self.shared, context.now.mono_ms);
        let shard = &mut *self.shard_of(op.hash).lock();
        let part = context.check_serves(self, shard, op)?;
        let mut staged = self.staged_for(context, shard, op, step)?;
        let outcome = Stage { engine: self, context, op, staged: &mut staged }.apply_step(step.step)?;
        let existing =
            shard.find_current(context.info.number, op.hash, op.key.as_bytes()).filter(|_| staged.base.is_some());
        let mut more = None;
        if staged.has_effect() {
            context.check_replicas(&shard.parts[part].range)?;
            let mut growth = self.staged_growth(shard, &staged, existing);
            if let Some(reserved) = shard.holds.get(op.hash).and_then(|hold| hold.reserved.as_ref()) {
                growth.deduct(reserved);
            }
            if let Err(shortfall) = self.reserve_room(context, shard, op.hash, &growth, margin)? {
                return Ok(Err(shortfall));
            }
            let space = shard.space(shared, context.info);
            let (pool, allowance) = (growth.pool(space).clone(), space.allowance.clone());
            more = Some(Reservation { pool, allowance, items: growth.items, bytes: growth.bytes });
        } else if is_access(step.step) {
            existing.into_iter().for_each(|at| shard.touch(at, shared.tick()));
        }
        let lookups = match step.step {
            Step::Read { is_access: true, .. } => Lookups::NONE.and(staged.record.is_some()),
            Step::Run(_) => context.lookups.get(),
            _ => Lookups::NONE,
        };
        shard.count_lookups(shared, (context.info, op), lookups, now_ms);
        if step.acquires {
            let (owner, space) = ((step.id.router, step.transaction), context.info.number);
            let hold = Hold {
                owner,
                space,
                key: op.key.into(),
                last_n: 0,
                ends_at_ms: now_ms + HOLD_MS.saturating_sub(context.waited_ms).max(GRANT_MIN_MS),
                staged: Staged::of(None),
                is_invalidated: false,
                is_fenced: false,
                purpose: step.purpose(op),
                reserved: None,
            };
            shard.holds.insert(op.hash, hold);
            // The staged record may include earlier writes that the replicas have not acknowledged yet, so delay the
            // response until they have.
            waits.on_key(&mut shard.parts[part], op.hash);
        }
        let hold = shard.holds.get_mut(op.hash).ok_or(Fault::HoldLost)?;
        (hold.staged, hold.last_n) = (staged, step.id.n);
        if matches!(step.step, Step::Hold) && !step.acquires {
            hold.ends_at_ms = now_ms + HOLD_MS;
        }
        if let Some(Reservation { pool, allowance, items, bytes }) = more {
            let reserved = hold.reserved.get_or_insert(Reservation { pool, allowance, items: 0, bytes: 0 });
            (reserved.items, reserved.bytes) = (reserved.items + items, reserved.bytes + bytes);
            reserved.allowance.iter().for_each(|allowance| allowance.led.admit(items, bytes));
        }
        // Like a read, the step's result is valid only if the lease still holds (rule L8).
        if shared.lease.holds_now() { Ok(Ok(outcome)) } else { Err(Fault::HoldLost) }
    }

    /// Returns a copy of the record that a step works on, provided that the transaction holds the key or may acquire
    /// it.
    fn staged_for(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        step: TransactionStep<'_>,
    ) -> Result<Staged, Fault> {
        let (shared, now_ms) = (&self.shared, context.now.mono_ms);
        let is_closed = shard.holds.is_closed(shard.part_index(shared, op.hash), now_ms);
        let own = shard.holds.live(&shared.total, op.hash, now_ms).filter(|hold| step.continues(hold, op));
        if !step.acquires {
            // Refuse further steps once a clear or an invalidation has hit the held key. The commit will then store
            // nothing, which is correct only for writes that were staged before that removal.
            let is_refused =
                |hold: &Hold| hold.is_invalidated || (*step.step == Step::Hold && (is_closed || hold.is_fenced));
            return own.filter(|hold| !is_refused(hold)).map(|hold| hold.staged.clone()).ok_or(Fault::HoldLost);
        }
        // The transaction still has an earlier hold on this key, whose release has not arrived. The new hold replaces
        // it.
        if own.is_some() {
            shard.holds.take(op.hash).into_iter().for_each(|hold| hold.discard(&shared.total));
        }
        if is_closed || !shard.holds.has_room(context.info.number) {
            return Err(Fault::HoldLost);
        }
        shard.holds.check_free(op.hash, context.turn, now_ms)?;
        let (staged, _) = self.stage(context, shard, op)?;
        match staged.record.as_ref().filter(|_| step.purpose(op).may_carry_data()) {
            Some(record) if shared.fences.covers(context.info.namespace, &record.block, now_ms) => Err(Fault::HoldLost),
            _ => Ok(staged),
        }
    }
}

const fn is_access(step: &Step<'_>) -> bool {
    match step {
        Step::Read { is_access, .. } => *is_access,
        Step::Run(program) => program.is_access,
        _ => false,
    }
}
