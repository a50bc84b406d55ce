//! Stages a record for a program or transaction, and applies the staged record as one effect.

use ringhold_model::{
    OpId,
    wire::{Fault, PointOp},
};

use super::{
    context::{RequestContext, Waits},
    room::Growth,
};
use crate::{
    replica::OpResult,
    table::{Difference, Engine, Incoming, Record, Shard, Staged, Waiters},
};

/// A staged record whose room is reserved, and the operation that applies it.
pub(crate) struct ReadyToApply {
    pub staged: Staged,
    /// The slot of the record that it replaces.
    pub existing: Option<u32>,
    pub id: OpId,
    pub result: OpResult,
}

impl Engine {
    /// Copies the live record of a key for a program or a transaction, and returns its slot too.
    ///
    /// # Errors
    /// See [`Engine::stage_stored`].
    pub(crate) fn stage(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
    ) -> Result<(Staged, Option<u32>), Fault> {
        let (info, key) = (context.info, op.key.as_bytes());
        if self.has_backend_for(info, shard, op.hash, key) {
            return self.stage_stored(context, shard, op);
        }
        let existing = shard.find_for_write(&self.shared, info, (op.hash, key), context.now);
        Ok((Staged::of(existing.map(|at| Record::of(shard.slots.get(at)))), existing))
    }

    /// Returns the additional room that applying `staged` over the record in slot `existing` needs.
    pub(crate) fn staged_growth(&self, shard: &Shard, staged: &Staged, existing: Option<u32>) -> Growth {
        let new = staged.record.as_ref().map(|record| (&record.block, (self.shared.charge)(&record.block)));
        self.growth(existing.map(|at| shard.slots.get(at)), new)
    }

    /// Applies a staged record and remembers the result for retries. Even if the staged record produces no effect,
    /// applying it counts as an access to an existing key, and may end the claim on a missing key.
    pub(crate) fn apply_staged(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        ReadyToApply { mut staged, existing, id, result }: ReadyToApply,
        waits: &mut Waits<'_>,
    ) -> Result<(), Fault> {
        let (shared, now_ms, place) = (&self.shared, context.now.mono_ms, (context.info.number, op.hash));
        let tick = shared.tick();
        existing.into_iter().for_each(|at| shard.touch(at, tick));
        let is_whole = matches!(staged.difference, Difference::Whole);
        if existing.is_none() && is_whole {
            shard.claims.end(place, &mut Waiters::default(), None);
            shard.free_hidden_record(shared, place, op.key.as_bytes(), now_ms);
        }
        if staged.has_effect() {
            context.event_names.set(staged.names);
        }
        match (staged.has_effect(), &mut staged.record, existing) {
            (true, Some(record), _) => {
                record.block.set_version_or_copy(shard.parts[shard.part_index(shared, op.hash)].range.next_version());
                let Record { block, deadline_ms, accessed_at_ms, access_count } = record.clone();
                let incoming = Incoming {
                    hash: op.hash,
                    info: context.info,
                    block,
                    deadline_ms: (deadline_ms != 0).then(|| deadline_ms.max(now_ms)),
                    accessed_at_ms,
                    access_count: access_count.into(),
                    tick,
                    is_new: is_whole,
                    has_row: true,
                };
                let edit = staged.edit(context.info.edits_ttls);
                if let Some(replaced) =
                    self.apply_put(context, shard, (incoming, edit.as_ref()), existing, (id, result), waits)
                {
                    replaced.recycle();
                }
            }
            (true, None, Some(at)) => _ = self.apply_delete(context, shard, op, at, (id, result), waits),
            _ => _ = self.remember_no_effect(shard, op, (id, result), waits)?,
        }
        context.event_names.take();
        Ok(())
    }
}
