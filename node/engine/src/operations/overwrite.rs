//! Reserves the room for a write that replaces a stored item with one in memory (rule R10).
//! The item's row is removed before that write, so a lack of room afterwards would lose the item.

use ringhold_model::wire::{Action, Fault, PointOp, PointRequest};

use super::{context::RequestContext, draft::Derived};
use crate::{
    policy::Pool,
    records::{Block, Budget},
    table::{Engine, Now, Outcome, Reservation, ReservedOverwrite},
};

/// The part of a limit that overwrites may pin at once, as a divisor. One overwrite per pool is always allowed.
const SHARE_DIVISOR: u64 = 4;
/// The most bytes that the overwrites of one pool may pin, whatever its limits. They are admitted despite a backlog, so this
/// bounds how far they can extend one.
const PINNED_BYTES_MAX: u64 = 8 << 20;

/// The room that is reserved for the next write to a key. The key's record is not evicted meanwhile. Dropping this
/// releases the room, unless the write has used it.
#[derive(Debug)]
#[must_use = "the room is released when this is dropped"]
pub struct Overwrite<'a> {
    engine: &'a Engine,
    /// The key's hash and its space's number.
    place: (u64, u16),
}

impl Engine {
    /// Reserves the room that a set needs, evicting other records if necessary. The caller must hold the key's lock until it
    /// drops the result.
    ///
    /// # Errors
    /// The fault with which [`Engine::execute`] would refuse the write for lack of room, or `Busy` if too many overwrites
    /// are in progress.
    pub fn reserve_overwrite(
        &self,
        request: &PointRequest<'_>,
        op: &PointOp<'_>,
        now: Now,
    ) -> Result<Overwrite<'_>, Fault> {
        let Action::Set { record, .. } = &op.action else { return Err(Fault::Malformed) };
        let view = self.view.load();
        let info = view.space(request.namespace, request.backend).ok_or(Fault::UnknownNamespace)?;
        let context = RequestContext::of(request, &view, info, now);
        let draft = self.draft(&context, op, record, Derived::None)?;
        self.reserve_for(&context, op, &draft.block)
    }

    /// Reserves the room for replacing the key's record with `block`.
    pub(super) fn reserve_for(
        &self,
        context: &RequestContext<'_>,
        op: &PointOp<'_>,
        block: &Block,
    ) -> Result<Overwrite<'_>, Fault> {
        let (info, now, new_charge) = (context.info, context.now, (self.shared.charge)(block));
        let place = (op.hash, info.number);
        self.check_overwriting(&info.pool, new_charge)?;
        self.with_room(context, op, |margin| {
            let mut shard = self.shard_of(op.hash).lock();
            let current = shard.find_for_write(&self.shared, info, (op.hash, op.key.as_bytes()), now);
            let current = current.map(|at| shard.slots.get(at));
            let charge = current.map_or(0, |slot| (self.shared.charge)(slot.block()));
            let growth = self.growth(current, Some((block, new_charge)));
            let (growth, margin) = context.terms_of(op, growth, margin);
            if let Err(shortfall) = self.reserve_room(context, &mut shard, op.hash, &growth, margin)? {
                return Ok(Err(shortfall));
            }
            let space = shard.space(&self.shared, info);
            let room = Reservation {
                pool: growth.pool(space).clone(),
                allowance: None,
                items: growth.items,
                bytes: growth.bytes,
            };
            let reserved = ReservedOverwrite::new(&self.shared, room, space.allowance.clone(), charge);
            shard.holds.overwrites.insert(place, reserved);
            Ok(Ok(Outcome::Miss))
        })?;
        Ok(Overwrite { engine: self, place })
    }

    /// Checks that one more overwrite of `bytes` leaves enough that can be evicted.
    fn check_overwriting(&self, pool: &Pool, bytes: u64) -> Result<(), Fault> {
        let is_too_much = |limit: &Budget, used: &Budget| {
            let exceeds = |sum: u64, max: u64| max != 0 && sum > max / SHARE_DIVISOR;
            exceeds(used.items() + 1, limit.max_items()) || exceeds(used.bytes() + bytes, limit.max_bytes())
        };
        let is_full = pool.overwriting.bytes() + bytes > PINNED_BYTES_MAX
            || pool.budget.as_ref().is_some_and(|limit| is_too_much(limit, &pool.overwriting))
            || (pool.is_in_total && is_too_much(&self.shared.total, &self.shared.overwriting));
        if is_full && pool.overwriting.items() > 0 { Err(Fault::Busy) } else { Ok(()) }
    }
}

impl Drop for Overwrite<'_> {
    fn drop(&mut self) {
        let (shared, mut shard) = (&self.engine.shared, self.engine.shard_of(self.place.0).lock());
        if let Some(reserved) = shard.holds.overwrites.remove(&self.place) {
            reserved.end(shared).release_but(&shared.total, 0, 0);
        }
    }
}
