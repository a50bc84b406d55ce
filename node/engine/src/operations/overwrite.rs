//! Reserves the room for a write that replaces a stored item with one in memory. The item's row is removed before that
//! write (rule R3), so a lack of room afterwards would lose the item.

use ringhold_model::{
    OpId,
    wire::{Action, Fault, PointOp, PointRequest},
};

use super::{context::RequestContext, draft::Derived, room::Growth};
use crate::table::{Engine, Item, Now, Outcome, Reservation, Shard};

/// The room that is reserved for the next write to a key. The key's record is not evicted meanwhile. Dropping this
/// releases the room, unless the write has used it.
#[derive(Debug)]
#[must_use = "the room is released when this is dropped"]
pub struct Overwrite<'a> {
    engine: &'a Engine,
    hash: u64,
}

impl Engine {
    /// Reserves the room that a set or swap needs, evicting other records if necessary. `former` is the item that a swap
    /// returns. The caller must hold the key's lock until it drops the result.
    ///
    /// # Errors
    /// The fault with which [`Engine::execute`] would refuse the write for lack of room.
    #[doc(hidden)]
    pub fn reserve_overwrite(
        &self,
        request: &PointRequest<'_>,
        op: &PointOp<'_>,
        former: Option<&Item>,
        now: Now,
    ) -> Result<Overwrite<'_>, Fault> {
        let (Action::Set { n, record } | Action::Swap { n, record }) = &op.action else { return Err(Fault::Malformed) };
        let view = self.view.load();
        let info = view.space(request.namespace, request.backend).ok_or(Fault::UnknownNamespace)?;
        let context = RequestContext::of(request, &view, info, now);
        let draft = self.draft(&context, op, record, Derived::None)?;
        self.with_room(&context, op, |margin| {
            let mut shard = self.shard_of(op.hash).lock();
            let current = shard.find_for_write(&self.shared, info, (op.hash, op.key.as_bytes()), now);
            let current = current.map(|at| shard.slots.get(at));
            if let (Some(item), Some(slot)) = (former, current) {
                let (id, charge) = (OpId { router: context.router, n: *n }, (self.shared.charge)(slot.block()));
                let replies = &self.shared.stored_replies;
                replies.keep(id, context.lowest_open, info.namespace, item.clone(), charge, now.mono_ms)?;
            }
            let growth = self.growth(current, Some((&draft.block, draft.charge)));
            if let Err(shortfall) = self.reserve_room(&context, &mut shard, op.hash, &growth, margin)? {
                return Ok(Err(shortfall));
            }
            let space = shard.space(&self.shared, info);
            let (pool, allowance) = (growth.pool(space).clone(), space.allowance.clone());
            allowance.iter().for_each(|allowance| allowance.led.admit(growth.items, growth.bytes));
            shard
                .holds
                .overwrites
                .insert(op.hash, Reservation { pool, allowance, items: growth.items, bytes: growth.bytes });
            Ok(Ok(Outcome::Miss))
        })?;
        Ok(Overwrite { engine: self, hash: op.hash })
    }

    /// Gives a write the room that was reserved for its key. Returns false if there is none, or too little.
    #[cold]
    pub(super) fn take_overwrite(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        hash: u64,
        growth: &Growth,
    ) -> bool {
        let pool = growth.pool(shard.space(&self.shared, context.info)).clone();
        let Some(reserved) = shard.holds.overwrites.remove(&hash) else { return false };
        let is_enough = reserved.covers(&pool, growth.items, growth.bytes);
        let (items, bytes) = if is_enough { (growth.items, growth.bytes) } else { (0, 0) };
        reserved.release_but(&self.shared.total, items, bytes);
        is_enough
    }
}

impl Drop for Overwrite<'_> {
    fn drop(&mut self) {
        let mut shard = self.engine.shard_of(self.hash).lock();
        if let Some(reserved) = shard.holds.overwrites.remove(&self.hash) {
            reserved.release_but(&self.engine.shared.total, 0, 0);
        }
    }
}
