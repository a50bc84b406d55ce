//! Stores and removes the [records of intents and decisions](super::intent_record) as effects of their range.

use ringhold_model::{Generation, config::Backend, events::EventNames, key::TRANSACTIONS_NAMESPACE};

use super::{
    intent_record::{INTENT_KEY, IntendedWrite, Intent},
    link::Incoming,
    range::{
        effect::{Change, Effect, EffectKey},
        record::Record,
    },
    shard::{Shard, Shared},
    space::SpaceInfo,
};
use crate::{
    records::{Block, Margin, Reason},
    replica::message::OpRecord,
};

impl Shard {
    /// Returns the record of the intent on a hash. `space` is the internal one.
    pub(crate) fn intent_block(&self, space: &SpaceInfo, hash: u64) -> Option<Block> {
        Some(self.slots.get(self.find(space.number, hash, INTENT_KEY.as_bytes())?).block().clone())
    }

    /// Stores an intent or a decision as the range's next effect. Returns that effect's number, unless it is committed already.
    pub(crate) fn store_internal(
        &mut self,
        shared: &Shared,
        (space, hash): (&SpaceInfo, u64),
        mut block: Block,
        op: Option<OpRecord>,
    ) -> Option<u64> {
        let part = self.part_index(shared, hash);
        block.set_version_or_copy(self.parts[part].range.next_version());
        space.pool.budget.iter().for_each(|budget| _ = budget.reserve(1, (shared.charge)(&block), Margin::Overdraft));
        let existing = self.find(space.number, hash, block.key_bytes());
        let record = Record { block, deadline_ms: 0, accessed_at_ms: 0, access_count: 0 };
        let seq = self.order_internal(shared, hash, || Change::Store(record.clone()), op);
        existing.into_iter().for_each(|at| _ = self.unlink_internal(shared, space, at));
        self.insert(shared, Incoming::replicated(record, (space, hash), shared.tick()));
        seq
    }

    /// Removes the intent or the decision in slot `at` as the range's next effect. Returns as [`Shard::store_internal`] does.
    pub(crate) fn remove_internal(&mut self, shared: &Shared, space: &SpaceInfo, at: u32) -> Option<u64> {
        let (hash, block) = (self.slots.get(at).hash, self.unlink_internal(shared, space, at));
        let (version, reason) = (block.version(), Reason::Deleted);
        self.order_internal(shared, hash, || Change::Remove { key: EffectKey::Record(block), version, reason }, None)
    }

    /// Removes the intent on a hash if it belongs to this transaction. Returns as [`Shard::store_internal`] does.
    pub(crate) fn remove_intent(
        &mut self,
        shared: &Shared,
        space: &SpaceInfo,
        (hash, transaction): (u64, u64),
    ) -> Option<u64> {
        self.holds.intent_of(hash, transaction)?;
        self.remove_internal(shared, space, self.find(space.number, hash, INTENT_KEY.as_bytes())?)
    }

    /// Turns the intent on a hash into a removal of its key if it writes and `is_affected`, and this node serves its range.
    pub(crate) fn void_intent(
        &mut self,
        shared: &Shared,
        (space, hash): (&SpaceInfo, u64),
        is_affected: impl Fn(&Intent<'_>) -> bool,
    ) {
        let block =
            self.intent_block(space, hash).filter(|_| self.parts[self.part_index(shared, hash)].range.is_open());
        let stores = |intent: &Intent<'_>| !matches!(intent.write, IntendedWrite::Nothing | IntendedWrite::Remove);
        let Some(intent) = block.as_ref().and_then(Intent::read).filter(stores).filter(is_affected) else { return };
        let voided = Intent { write: IntendedWrite::Remove, names: EventNames::default(), ..intent };
        voided.to_block().into_iter().for_each(|block| _ = self.store_internal(shared, (space, hash), block, None));
        self.holds.get_mut(hash).into_iter().for_each(|hold| hold.is_invalidated = true);
    }

    fn unlink_internal(&mut self, shared: &Shared, space: &SpaceInfo, at: u32) -> Block {
        let unlinked = self.unlink(shared, at);
        space.pool.release(&shared.total, 1, unlinked.charge);
        unlinked.record.block
    }

    fn order_internal(
        &mut self,
        shared: &Shared,
        hash: u64,
        change: impl FnOnce() -> Change,
        op: Option<OpRecord>,
    ) -> Option<u64> {
        let part = self.part_index(shared, hash);
        let submitted = self.parts[part].submit(&shared.ranges, |_| Effect {
            namespace: TRANSACTIONS_NAMESPACE,
            backend: Backend::Memory,
            generation: Generation::default(),
            hash,
            change: change(),
            delta: None,
            op,
            reply: None,
            before: None,
        });
        (!submitted.is_committed).then_some(submitted.version.seq)
    }
}
