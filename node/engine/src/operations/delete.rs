//! Deletes a single key.

use std::ops::ControlFlow::{Break, Continue};

use ringhold_model::{
    OpId,
    wire::{Condition, Fault, PointOp},
};

use super::{
    check::check_conditions,
    context::{RequestContext, Waits},
};
use crate::{
    replica::OpResult,
    table::{Engine, Outcome, Waiters},
};

impl Engine {
    /// Deletes a key if the conditions hold.
    pub(crate) fn delete(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        n: u64,
        when: &[Condition],
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        check_conditions(when)?;
        let (shared, now) = (&self.shared, context.now);
        let mut shard = self.shard_of(op.hash).lock();
        let id = OpId { router: context.router, n };
        let found = match self.begin_write(context, &mut shard, op, (id, when), waits)? {
            Break(outcome) => return Ok(outcome),
            Continue(found) => found,
        };
        let result = OpResult::Deleted { found: found.is_some() };
        let Some(at) = found else {
            shard.claims.end((context.info.number, op.hash), &mut Waiters::default(), None);
            shard.free_hidden_record(shared, (context.info.number, op.hash), op.key.as_bytes(), now.mono_ms);
            let outcome = self.finish_without_effect(context, &mut shard, op, (id, result), waits)?;
            shard.space(shared, context.info).count_delete(op.hash, op.key.as_bytes(), false, now.mono_ms);
            shared.sample_delete(op.hash, now.mono_ms);
            return Ok(outcome);
        };
        let (outcome, removed) = self.apply_delete(context, &mut shard, op, at, (id, result), waits);
        drop(shard);
        drop(removed);
        Ok(outcome)
    }
}
