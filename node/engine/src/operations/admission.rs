//! Decides whether a write may start. Every write passes through [`Engine::admit`], under the shard lock that it keeps
//! until it is applied.

use std::ops::ControlFlow::{self, Break, Continue};

use ringhold_model::{
    OpId,
    fail_point::FailPoint,
    wire::{Condition, Fault, PointOp},
};

use super::{
    check::unmet,
    context::{RequestContext, Waits},
};
use crate::{
    replica::{Admission, OpResult, Range},
    table::{Effect, Engine, Outcome, Shard},
};

/// The kinds of writes that admission treats differently.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteSource {
    /// A write outside a transaction. It is refused if its key is held or its range has a backlog.
    Standalone,
    /// A transaction's commit on a key that it holds. It is accepted despite a backlog, because the transaction
    /// may be decided already. The limit on the number of holds bounds how far commits can extend the backlog.
    Commit,
}

impl Engine {
    /// Checks the lease, namespace, role, epoch and operation id, and for a standalone write also the replica count, the
    /// replication backlog and the holds.
    ///
    /// A backlog of effects or results is reported as `Busy`, which routers retry until the deadline. Both grow while a
    /// node fails over, and routers would give up on `Overloaded` before that has ended.
    ///
    /// If this is a retry of an applied write, it returns the earlier outcome (rule S4). That write may not be
    /// committed yet, so the response waits for it.
    #[inline(always)]
    pub(crate) fn admit(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, source): (OpId, WriteSource),
        waits: Option<&mut Waits<'_>>,
    ) -> Result<Option<Outcome>, Fault> {
        let (at, now_ms) = (context.check_serves(self, shard, op)?, context.now.mono_ms);
        let part = &mut shard.parts[at];
        // A write whose key's row is gone was admitted before the removal, and a refusal now would lose the item.
        let is_overwrite = || shard.holds.overwrites.contains_key(&(op.hash, context.info.number));
        match part.range.operations.admit(id, context.lowest_open, now_ms) {
            Admission::New if context.retry && now_ms < part.unsure_until_ms => return Err(Fault::Unknown),
            Admission::New => {}
            Admission::Refused(Fault::Overloaded) if source == WriteSource::Commit || is_overwrite() => {}
            Admission::Refused(Fault::Overloaded) => return Err(Fault::Busy),
            Admission::Refused(fault) => return Err(fault),
            Admission::Known(result) => {
                let outcome = self.outcome(id, result, part.range.copies());
                waits.into_iter().for_each(|waits| waits.on_key(part, op.hash));
                return Ok(Some(outcome));
            }
        }
        if source == WriteSource::Commit {
            return Ok(None);
        }
        context.check_replicas(&part.range)?;
        if !part.range.has_room() && !is_overwrite() {
            part.range.want();
            return Err(Fault::Busy);
        }
        if shard.holds.blocks(&self.shared.total, context.info.number, op.hash, now_ms) && !context.is_restored {
            return Err(Fault::Held);
        }
        Ok(None)
    }

    /// Starts a direct write: admits it, finds the key's live record and checks the conditions against it.
    ///
    /// Continues with that record's slot, or breaks with the outcome if the write is a retry or a condition fails.
    #[inline(always)]
    pub(crate) fn begin_write(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, when): (OpId, &[Condition]),
        waits: &mut Waits<'_>,
    ) -> Result<ControlFlow<Outcome, Option<u32>>, Fault> {
        if let Some(known) = self.admit(context, shard, op, (id, WriteSource::Standalone), Some(waits))? {
            return Ok(Break(known));
        }
        let existing = shard.find_for_write(&self.shared, context.info, (op.hash, op.key.as_bytes()), context.now);
        if !when.is_empty()
            && let Some(conflict) = unmet(
                when,
                existing.map(|at| shard.slots.get(at).block().version()),
                context.token(&self.shared, shard, op),
            )
        {
            return self
                .finish_without_effect(context, shard, op, (id, OpResult::Conflict(conflict)), waits)
                .map(Break);
        }
        Ok(Continue(existing))
    }
}

impl RequestContext<'_> {
    /// Checks that this node may write the operation's key: lease, namespace, role and epoch. Returns the index of
    /// its range in the shard.
    #[inline(always)]
    pub(crate) fn check_serves(&self, engine: &Engine, shard: &mut Shard, op: &PointOp<'_>) -> Result<usize, Fault> {
        if !self.is_restored && !engine.shared.lease.holds_now() && !FailPoint::WriteWithoutLease.is_set() {
            return Err(Fault::NoLease);
        }
        if self.info.is_removed() {
            return Err(Fault::UnknownNamespace);
        }
        let at = shard.part_index(&engine.shared, op.hash);
        self.check_taken_over(&mut shard.parts[at].range, op)?;
        Ok(at)
    }

    /// Checks that enough replicas are in sync for a write.
    #[inline(always)]
    pub(crate) fn check_replicas(&self, range: &Range<Effect>) -> Result<(), Fault> {
        match range.answering() {
            have if have < self.replicas_min && !self.is_restored => {
                Err(Fault::NotEnoughCopies { have, need: self.replicas_min })
            }
            _ => Ok(()),
        }
    }

    /// Checks that this node is the range's primary in the operation's epoch and has finished its takeover. If an
    /// unreachable member blocks the takeover, the fact that a request is waiting allows that member to be excluded, so
    /// this records it (rule L9).
    #[inline(always)]
    pub(super) fn check_taken_over(&self, range: &mut Range<Effect>, op: &PointOp<'_>) -> Result<(), Fault> {
        let checked = range.check(op.epoch, self.view);
        if checked == Err(Fault::Busy) {
            range.want();
            let have = range.answering();
            if have < self.replicas_min {
                return Err(Fault::NotEnoughCopies { have, need: self.replicas_min });
            }
        }
        checked
    }
}
