//! Evicts a chosen victim. An item that a backend also holds loses only its cached value; any other is removed. Both
//! changes are effects, so the replicas do the same.

use super::cause::Cause;
use crate::{
    records::{Block, Reason},
    table::{Change, Effect, Shard, Shared},
};

impl Shard {
    /// Evicts a record of a range that this node leads, and notifies its policy if it is in an eviction list.
    pub(crate) fn evict_listed(&mut self, shared: &Shared, at: u32, cause: Cause, now_ms: u64) -> Block {
        let slot = self.slots.get(at);
        let space = self.spaces[usize::from(slot.space)].as_ref().expect("a used slot's space is there");
        if slot.is_listed() {
            self.lists.evict(&self.slots, space.pool_of(slot), at);
        }
        self.evict_record(shared, at, cause, now_ms)
    }

    /// Drops the record's cached value if a backend also holds it, and removes the record otherwise. The record must not
    /// be [pinned](Self::is_pinned). Drop the returned block after unlocking.
    pub(crate) fn evict_record(&mut self, shared: &Shared, at: u32, cause: Cause, now_ms: u64) -> Block {
        let slot = self.slots.get(at);
        let range = &self.parts[self.part_index(shared, slot.hash)].range;
        if slot.block().is_cached() && range.may_order() && self.is_live(slot, now_ms) {
            self.drop_cached_value(shared, at, cause, now_ms)
        } else {
            self.evict(shared, at, cause, now_ms)
        }
    }

    /// Removes a record and counts the eviction under `cause`.
    fn evict(&mut self, shared: &Shared, at: u32, cause: Cause, now_ms: u64) -> Block {
        let (number, hash) = (usize::from(self.slots.get(at).space), self.slots.get(at).hash);
        let evictions = |shard: &Self| shard.spaces[number].as_ref().map_or(0, |space| space.tally.evictions);
        let before = evictions(self);
        let block = self.remove(shared, at, Reason::Evicted, now_ms);
        let counted = evictions(self) - before;
        if let Some(space) = &mut self.spaces[number] {
            *cause.of(&mut space.tally.causes) += counted;
            if counted > 0 {
                self.removals.set_detail(hash, space.backend, cause.as_detail());
            }
        }
        block
    }

    fn drop_cached_value(&mut self, shared: &Shared, at: u32, cause: Cause, now_ms: u64) -> Block {
        let slot = self.slots.get(at);
        let (hash, number) = (slot.hash, usize::from(slot.space));
        let (key, version, uncached) =
            (slot.block().key().into(), slot.block().version(), slot.block().without_value());
        let part = self.part_index(shared, hash);
        let space = self.spaces[number].as_mut().expect("a used slot's space is there");
        space.tally.evict(now_ms);
        *cause.of(&mut space.tally.causes) += 1;
        self.parts[part].submit(&shared.ranges, |_| Effect {
            namespace: space.namespace,
            backend: space.backend,
            generation: space.generation,
            hash,
            change: Change::DropCachedValue { key, version },
            delta: None,
            reply: None,
            op: None,
            before: None,
        });
        self.exchange(shared, at, uncached)
    }
}
