//! Stages a record for a program or transaction, and applies the staged record as one effect.

use std::sync::Arc;

use ringhold_model::{
    OpId,
    config::Backend,
    wire::{Fault, PointOp},
};

use super::{
    context::{RequestContext, Waits},
    room::Shortfall,
    write::Fresh,
};
use crate::{
    policy::Pool,
    records::{Margin, Slot, charge},
    replica::OpResult,
    table::{Difference, Engine, Record, Shard, Staged, Waiters},
};

/// The room that a staged record needs in addition to the record that it replaces.
pub(crate) struct Growth {
    pub pool: Arc<Pool>,
    pub items: u64,
    pub bytes: u64,
}

/// A staged record whose room is reserved, and the operation that applies it.
pub(crate) struct Ready {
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
    /// `NotInMemory` if a write to the key would have to go to a backend.
    pub(crate) fn stage(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
    ) -> Result<(Staged, Option<u32>), Fault> {
        let (info, key) = (context.info, op.key.as_bytes());
        let is_in_tiers = |at| shard.slots.get(at).bytes().is_in_tiers();
        if info.backend != Backend::Memory
            || info.config.strategy.is_in_tiers()
            || self.shared.has_row_to_remove(info, op.hash)
            || shard
                .find(info.number, op.hash, key)
                .is_some_and(|at| is_in_tiers(at) && shard.is_live(shard.slots.get(at), context.now.mono_ms))
        {
            return Err(Fault::NotInMemory);
        }
        let existing = shard.find_live(&self.shared, info.number, op.hash, key, context.now.mono_ms);
        Ok((Staged::of(existing.map(|at| Record::of(shard.slots.get(at)))), existing))
    }

    /// Returns the additional items and bytes that applying `staged` needs.
    pub(crate) fn growth(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        staged: &Staged,
        existing: Option<u32>,
    ) -> Growth {
        let size = |block| (charge::items(block), (self.shared.charge)(block));
        let there = existing.map(|at| shard.slots.get(at));
        let old = there.map_or((0, 0), |slot| size(slot.bytes()));
        let new = staged.record.as_ref().map_or((0, 0), |record| size(&record.block));
        let has_changed_pool = there.is_none_or(Slot::has_changed_pool);
        let pool = shard.space(&self.shared, context.info).pool_by(has_changed_pool).clone();
        Growth { pool, items: new.0.saturating_sub(old.0), bytes: new.1.saturating_sub(old.1) }
    }

    /// Checks the quota and takes room from the limits. The inner error asks for evictions.
    pub(crate) fn reserve_growth(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        hash: u64,
        Growth { pool, items, bytes }: &Growth,
        margin: Margin,
    ) -> Result<Result<(), Shortfall>, Fault> {
        if *items > 0 && shard.slots.is_full() {
            return Err(Fault::Overloaded);
        }
        let has_peers = shard.parts[shard.part_index(&self.shared, hash)].range.has_peers();
        if let Some(allowance) = &shard.space(&self.shared, context.info).allowance {
            allowance.check_room(*items, *bytes)?;
        }
        Ok(self.reserve(pool, *items, *bytes, if has_peers { margin } else { Margin::None }).map_err(|short| {
            pool.common.expect(hash);
            Shortfall { pool: pool.clone(), short, charge: (*bytes).max(1), needs: Some((*items, *bytes)) }
        }))
    }

    /// Applies a staged record and remembers the result for retries. Even without an effect, it counts as an access or
    /// ends a claim.
    pub(crate) fn apply_staged(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
        Ready { mut staged, existing, id, result }: Ready,
        waits: &mut Waits<'_>,
    ) -> Result<(), Fault> {
        let (shared, now_ms, place) = (&self.shared, context.now.mono_ms, (context.info.number, op.hash));
        let tick = shared.tick();
        existing.into_iter().for_each(|at| shard.touch(at, tick));
        let is_whole = matches!(staged.difference, Difference::Whole);
        if existing.is_none() && is_whole {
            shard.claims.end(place, &mut Waiters::default(), None);
            shard.free_hidden(shared, place, op.key.as_bytes(), now_ms);
        }
        if staged.has_effect() {
            context.event_names.set(staged.names);
        }
        match (staged.has_effect(), &mut staged.record, existing) {
            (true, Some(record), _) => {
                record.block.restamp(shard.parts[shard.part_index(shared, op.hash)].range.next_version());
                let Record { block, deadline_ms, accessed_at_ms, access_count } = record.clone();
                let (ttl_ms, edit) = ((deadline_ms != 0).then(|| deadline_ms.saturating_sub(now_ms)), staged.edit());
                let (hash, access_count, edit) = (op.hash, access_count.into(), edit.as_ref());
                let fresh = Fresh { hash, block, ttl_ms, accessed_at_ms, access_count, tick, is_new: is_whole, edit };
                if let Some(replaced) = self.apply_put(context, shard, fresh, existing, (id, result), waits) {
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
