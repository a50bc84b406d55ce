//! The three ways in which an admitted write ends: it stores a record, deletes one, or has no effect. Each remembers its
//! result under the operation id, so that a retry gets the same outcome (rule S4).

use ringhold_model::{
    OpId,
    wire::{Edit, Fault, PointOp},
};

use super::{
    context::{RequestContext, Waits},
    naming::{describe_delete, describe_put},
};
use crate::{
    records::{Block, Reason, charge, clamped},
    replica::{KeptReply, Members, OpResult},
    table::{Engine, Incoming, Outcome, Record, Shard, order::Removed},
};

impl Engine {
    /// Makes a record that already has its version the range's next effect, inserts it into the table, and remembers
    /// the result for retries. Returns the block that it replaced. If an `edit` produced the record, replicas are sent
    /// the edit instead of the whole structure.
    #[inline(always)]
    pub(crate) fn apply_put(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        (incoming, edit): (Incoming<'_>, Option<&Edit<'_>>),
        existing: Option<u32>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Option<Block> {
        let (shared, now, info) = (&self.shared, context.now, context.info);
        let Incoming { hash, ref block, deadline_ms, accessed_at_ms, access_count, .. } = incoming;
        let record = || Record {
            block: block.clone(),
            deadline_ms: deadline_ms.map_or(0, clamped),
            accessed_at_ms,
            access_count: u32::try_from(access_count).unwrap_or(u32::MAX),
        };
        let submitted =
            shard.order_store(shared, info, hash, record, existing, (|| context.op_record(id, result), edit));
        let part = shard.part_index(shared, hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        waits.on(part, (!submitted.is_committed).then_some(submitted.version.seq));
        shard.space(shared, info).count_set(hash, block.key_bytes(), now.mono_ms);
        shared.sample_write((info, hash), (block, deadline_ms.unwrap_or(0)), existing.is_none(), now.mono_ms);
        if shared.ranges.feed.is_recording() && !context.is_restored {
            let change = describe_put(
                context.event_names.get(),
                (id, result),
                edit,
                (existing.is_none(), deadline_ms.is_some()),
            );
            shard.report_change(shared, (info.number, hash), block.key(), change);
        }
        let Some(at) = existing else {
            shard.insert(shared, incoming);
            return None;
        };
        let items = charge::items(shard.slots.get(at).block()).saturating_sub(charge::items(&incoming.block));
        let (replaced, freed) = shard.replace(shared, at, incoming);
        if freed + items > 0 {
            let has_changed_pool = shard.slots.get(at).has_changed_pool();
            shard.space(shared, info).pool_by(has_changed_pool).release(&shared.total, items, freed);
        }
        replaced
    }

    /// Completes a write that has no effect, such as one whose condition failed, and remembers its result. Like a read,
    /// the result is valid only if the lease still holds, and only once the key's earlier effects are committed.
    pub(crate) fn finish_without_effect(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Result<Outcome, Fault> {
        let copies = self.remember_no_effect(shard, op, (id, result), waits)?;
        // A delete has a counter of its own, and a declined program is counted when the router runs it.
        if !matches!(result, OpResult::Deleted { .. } | OpResult::Declined) {
            shard.count_use(&self.shared, (context.info, op));
        }
        Ok(self.outcome(id, result, copies))
    }

    /// Like [`Engine::finish_without_effect`], for a caller that builds the outcome itself. Returns the number of
    /// replicas.
    pub(crate) fn remember_no_effect(
        &self,
        shard: &mut Shard,
        op: &PointOp<'_>,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> Result<u8, Fault> {
        if !self.shared.lease.holds_now() {
            return Err(Fault::NoLease);
        }
        let part = shard.part_index(&self.shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        waits.on_key(part, op.hash);
        Ok(part.range.copies())
    }

    /// Makes the deletion of the record in slot `at` the range's next effect, and remembers the result for retries.
    /// Drop the returned record after unlocking the shard.
    pub(crate) fn apply_delete(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        at: u32,
        (id, result): (OpId, OpResult),
        waits: &mut Waits<'_>,
    ) -> (Outcome, Removed) {
        let (shared, now_ms) = (&self.shared, context.now.mono_ms);
        let removed = shard.order_remove(shared, at, Reason::Deleted, Some(context.op_record(id, result)), now_ms);
        if shared.ranges.feed.is_recording() && !context.is_restored {
            let change = describe_delete(context.event_names.get(), id, &op.action);
            shard.report_change(shared, (context.info.number, op.hash), op.key, change);
        }
        let part = shard.part_index(shared, op.hash);
        let part = &mut shard.parts[part];
        part.range.operations.remember(id, result);
        shard.claims.end((context.info.number, op.hash), &mut part.waiters, removed.waits_for);
        waits.on(part, removed.waits_for);
        let copies = part.range.copies();
        shard.space(shared, context.info).count_delete(op.hash, op.key.as_bytes(), true, now_ms);
        (self.outcome(id, result, copies), removed)
    }

    /// Converts a remembered result into the outcome that is sent to the router.
    #[inline(always)]
    pub(crate) fn outcome(&self, id: OpId, result: OpResult, copies: u8) -> Outcome {
        match result {
            OpResult::Stored { version, ttl_ms, strategy } => Outcome::Stored { version, ttl_ms, strategy, copies },
            OpResult::Conflict(conflict) => Outcome::Conflict(conflict),
            OpResult::Deleted { found } => Outcome::Deleted { found },
            OpResult::Counted { value, version, ttl_ms } => Outcome::Counted { value, version, ttl_ms, copies },
            OpResult::Swapped { version, ttl_ms, strategy, found } => {
                let previous = if found { self.shared.stored_replies.replaced_by(id).map(Box::new) } else { None };
                // A swap's previous value is kept for retries only while its router waits for it. If the value is gone,
                // the response cannot be rebuilt, so report the outcome as unknown.
                if found && previous.is_none() {
                    return Outcome::Failed(Fault::Unknown);
                }
                Outcome::Swapped { version, ttl_ms, strategy, copies, previous }
            }
            OpResult::Touched { version, ttl_ms } => Outcome::Touched { version, ttl_ms },
            OpResult::Missed => Outcome::Miss,
            OpResult::Edited { version, members: Members { added, changed, removed, length } } => {
                Outcome::Edited { version, added, changed, removed, length, copies }
            }
            OpResult::Ran { reply, has_written } => self.ran(id, &reply, has_written),
            OpResult::Declined => Outcome::Failed(Fault::RunInRouter),
            OpResult::Committed { version, has_written } => Outcome::Committed { version, has_written },
        }
    }

    #[inline(never)]
    fn ran(&self, id: OpId, reply: &KeptReply, has_written: bool) -> Outcome {
        let stored = || {
            let (namespace, kept) = self.shared.stored_replies.reply_of(id)?;
            self.shared.sealer.open_reply(&kept, namespace, id)
        };
        let replies = reply.bytes().map(bytes::Bytes::copy_from_slice).or_else(stored);
        replies.map_or(Outcome::Failed(Fault::ReplyLost), |replies| Outcome::Ran { replies, has_written })
    }
}
