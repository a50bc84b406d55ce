//! Decides whether a write involves a backend, and makes the staged copy of a stored item.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    config::Backend,
    events::EventName,
    wire::{Action, Fault, PointOp},
};

use super::context::RequestContext;
use crate::{
    records::RecordLocation,
    table::{Engine, Item, Record, Shard, SpaceInfo, Staged},
};

impl Engine {
    /// Returns whether a write to a key has to consider a row, whatever it writes.
    pub fn involves_backend(&self, location: RecordLocation, key: &str) -> bool {
        let view = self.view.load();
        let Some(info) = view.space(location.namespace, location.backend) else { return false };
        self.has_backend_for(info, &self.shard_of(location.hash).lock(), location.hash, key.as_bytes())
    }

    #[inline]
    pub(super) fn has_backend_for(&self, info: &SpaceInfo, shard: &Shard, hash: u64, key: &[u8]) -> bool {
        let has_row = || {
            info.config.strategy.is_in_tiers()
                || self.shared.has_row_to_remove(info, hash)
                || shard.find_current(info.number, hash, key).is_some_and(|at| shard.slots.get(at).block().has_row())
                || shard.holds.get(hash).is_some_and(|hold| hold.staged.names_tiers())
                || shard.holds.intent(hash).is_some_and(|intent| intent.names_tiers)
        };
        info.backend != Backend::Memory || (self.shared.has_tiers.load(Relaxed) && has_row())
    }

    /// Copies a stored item's live record, with its value and without its stub or expired fields.
    ///
    /// # Errors
    /// `Busy` if the node has not prepared the key, and `NotInMemory` for a program or a hold that the cluster does not
    /// support yet.
    #[inline(never)]
    pub(super) fn stage_stored(
        &self,
        context: &RequestContext<'_>,
        shard: &mut Shard,
        op: &PointOp<'_>,
    ) -> Result<(Staged, Option<u32>), Fault> {
        let (info, is_step) = (context.info, matches!(op.action, Action::Transact { .. }));
        if !info.stores_structures && (is_step || matches!(op.action, Action::Run { .. })) {
            return Err(Fault::NotInMemory);
        }
        let loaded = context.loaded.ok_or(Fault::Busy)?;
        let existing = shard.find_for_write(&self.shared, info, (op.hash, op.key.as_bytes()), context.now);
        let mut staged = Staged::of(existing.map(|at| Record::of(shard.slots.get(at))));
        let Some(record) = staged.record.take() else { return Ok((staged, None)) };
        staged.is_in_tiers = record.block.is_in_tiers();
        if op.action.is_blind_step() {
            return Ok((Staged { record: Some(record), ..staged }, existing));
        }
        let is_same = |item: &&Item| item.hash == op.hash && Some(item.block.version()) == staged.base;
        let block = match record.block.absent() {
            Some(_) => loaded.iter().find(is_same).ok_or(Fault::Busy)?.block.clone(),
            None => self.with_members_apart(info, record.block.clone())?,
        };
        let remaining = block.with_stub(None).without_due_fields(context.now.wall_ms);
        staged.record = remaining.map(|block| Record { block, ..record.clone() });
        // A transaction that only reads must not have to write.
        if record.block.has_due_field(context.now.wall_ms) && !is_step {
            staged.note_value();
            staged.names = EventName::HExpired.into();
        }
        Ok((staged, existing))
    }
}
