//! Changes the TTL of a single key.

use std::ops::ControlFlow::{Break, Continue};

use ringhold_model::{
    OpId,
    wire::{Condition, Edit, Fault, PointOp, Ttl},
};

use super::{
    check::check_conditions,
    context::{RequestContext, Waits},
    room::Shortfall,
};
use crate::{
    records::Margin,
    replica::OpResult,
    table::{Engine, Incoming, Outcome},
};

impl Engine {
    /// Sets a record's TTL and keeps its value, metadata and access count. The record is copied, because it gets a new
    /// version while readers may still hold its bytes.
    pub(crate) fn touch(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        n: u64,
        ttl: Ttl,
        when: &[Condition],
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        check_conditions(when)?;
        self.with_room(context, op, |margin| self.attempt_touch(context, op, (n, ttl, when), margin, waits))
    }

    /// Makes one attempt under the shard's lock. The inner error names the limit that has no room.
    fn attempt_touch(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        (n, ttl, when): (u64, Ttl, &[Condition]),
        margin: Margin,
        waits: &mut Waits<'_>,
    ) -> Result<Result<Outcome, Shortfall>, Fault> {
        let shared = &self.shared;
        let mut shard = self.shard_of(op.hash).lock();
        let id = OpId { router: context.router, n };
        let found = match self.begin_write(context, &mut shard, op, (id, when), waits)? {
            Break(outcome) => return Ok(Ok(outcome)),
            Continue(found) => found,
        };
        let Some(at) = found else {
            return self.finish_without_effect(context, &mut shard, op, (id, OpResult::Missed), waits).map(Ok);
        };
        let slot = shard.slots.get(at);
        if context.stub_write.is_none() && (shard.lacks_value(shared, slot) || slot.block().is_in_tiers()) {
            // `Busy` hands this write to the tiering code. Either the value is not in memory and must be loaded so that
            // it can be sent to the replicas, or the backend's row needs the new TTL too.
            return Err(Fault::Busy);
        }
        let mut block = match context.stub_write {
            Some(write) if slot.block().structure().is_none() => {
                self.with_sealed_value(context.info, slot.block(), (write.form, write.value))?
            }
            _ => slot.block().copied(),
        };
        let (accessed_at_ms, access_count) = (slot.accessed_at_ms(), u64::from(slot.access_count));
        // The tiering code supplies the value, which may not have been in memory, or may be sealed differently now.
        if context.stub_write.is_some() {
            let charge = (shared.charge)(&block);
            let growth = self.growth(Some(slot), Some((&block, charge))).outside_quota();
            if growth.items + growth.bytes > 0 {
                // A limit may have been lowered below the value's size. Nothing is evicted in vain then.
                self.check_fits(&context.info.pool, charge).map_err(|_| Fault::Overloaded)?;
                if let Err(shortfall) = self.reserve_room(context, &mut shard, op.hash, &growth, margin)? {
                    return Ok(Err(shortfall));
                }
            }
        }
        let version = shard.parts[shard.part_index(shared, op.hash)].range.next_version();
        block.set_version(version);
        let ttl_ms = context.info.ttl_ms(ttl, context.now);
        let result = OpResult::Touched { version, ttl_ms };
        let tick = shared.tick();
        shard.touch(at, tick);
        // An empty edit replicates the new TTL without the members, which the replicas already have.
        let edit = block.structure().map(|_| Edit::new(block.data_type()));
        let (hash, info, deadline_ms) = (op.hash, &**context.info, context.deadline_ms(ttl_ms));
        let incoming = Incoming {
            hash,
            info,
            block,
            deadline_ms,
            accessed_at_ms,
            access_count,
            tick,
            is_new: false,
            has_row: true,
        };
        let replaced = self.apply_put(context, &mut shard, (incoming, edit.as_ref()), Some(at), (id, result), waits);
        drop(shard);
        drop(replaced);
        Ok(Ok(self.outcome(id, result, 1)))
    }
}
