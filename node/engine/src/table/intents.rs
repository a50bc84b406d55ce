//! The records in which transactions keep their intents and decisions (rules S8 and S9).
//!
//! Both are ordinary records of an internal space, stored under the hash of the key that they belong to. Tails, fills, digests and
//! saved ranges therefore carry them like any other. They are never evicted, and do not expire. A hash has at most one intent, but
//! it can be the anchor of several decisions.

use std::sync::atomic::Ordering::Relaxed;

use ringhold_model::{
    Generation, NamespaceId, Version,
    config::Backend,
    events::EventNames,
    key::TRANSACTIONS_NAMESPACE,
    value::Kind,
    wire::{Anchor, NewRecord, decode_next, encode},
};
use serde::{Deserialize, Serialize};

use super::{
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
    replica::message::{DeltaRef, OpRecord, RecordRef},
};

/// The key of every intent. That of a decision is its transaction's id, in decimal digits.
const INTENT_KEY: &str = "i";

/// A write that is applied if its transaction commits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Intent<'a> {
    pub head: IntentHead,
    pub anchor: Anchor,
    pub namespace: NamespaceId,
    pub backend: Backend,
    /// The generation of the key's space. After a clear, the intent stores nothing.
    pub generation: Generation,
    pub key: &'a str,
    /// The tags of the record that it stores.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// The version of the record that the write was staged from, or `None` if the key was missing.
    pub base: Option<Version>,
    /// See [`Staged::is_in_tiers`](super::Staged::is_in_tiers).
    pub is_in_tiers: bool,
    pub names: EventNames,
    /// The Unix time in milliseconds from which the TTL in `write` counts.
    pub prepared_at_ms: u64,
    #[serde(borrow)]
    pub write: IntendedWrite<'a>,
}

/// The start of an intent, which every replica also keeps with the key's [hold](super::holds).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct IntentHead {
    pub transaction: u64,
    /// The operation number of the step that has prepared it. A release with a lower one is a late duplicate.
    pub n: u64,
    /// See [`Staged::names_tiers`](super::Staged::names_tiers).
    pub names_tiers: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum IntendedWrite<'a> {
    Nothing,
    Remove,
    /// Stores a new item.
    Replace(#[serde(borrow)] RecordRef<'a>),
    /// Stores another state of the same item.
    Update(#[serde(borrow)] RecordRef<'a>),
    Edit(#[serde(borrow)] DeltaRef<'a>),
}

impl<'a> Intent<'a> {
    /// Returns the intent that a record holds.
    pub(crate) fn read(block: &'a Block) -> Option<Self> {
        decode_next(block.value()).ok().map(|(intent, _)| intent)
    }

    pub(crate) fn to_block(&self) -> Option<Block> {
        Block::build(INTENT_KEY, &NewRecord::new(&encode(self).ok()?, Kind::Bytes), self.prepared_at_ms)
    }
}

impl IntentHead {
    /// Returns the head of a record of the internal space, unless that is a decision.
    pub(crate) fn read(block: &Block) -> Option<Self> {
        decode_next(block.value()).ok().filter(|_| block.key() == INTENT_KEY).map(|(head, _)| head)
    }
}

impl Effect {
    /// Returns whether the effect stores or removes an intent.
    pub(crate) fn is_of_intent(&self) -> bool {
        self.namespace == TRANSACTIONS_NAMESPACE && self.key() == INTENT_KEY.as_bytes()
    }
}

impl Shard {
    /// Returns the record of the intent on a hash. `space` is the internal one.
    pub(crate) fn intent_block(&self, space: &SpaceInfo, hash: u64) -> Option<Block> {
        Some(self.slots.get(self.find(space.number, hash, INTENT_KEY.as_bytes())?).block().clone())
    }

    /// Blocks a key because a record of the internal space has been stored, if that is an intent.
    #[cold]
    pub(super) fn note_intent(&mut self, shared: &Shared, hash: u64, block: &Block) {
        if let Some(head) = IntentHead::read(block) {
            shared.has_tiers.fetch_or(head.names_tiers, Relaxed);
            self.holds.set_intent(hash, Some(head));
        }
    }

    /// Frees a key because a record of the internal space has been removed, if that was an intent.
    #[cold]
    pub(super) fn note_intent_removal(&mut self, hash: u64, block: &Block) {
        if block.key() == INTENT_KEY {
            self.holds.set_intent(hash, None);
        }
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
