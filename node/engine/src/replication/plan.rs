//! Applies a group of replicated changes to the table atomically.
//!
//! A replica may not evict on its own (rule E2). So a plan reserves only the net room of its changes, which lets later
//! removals make room for an earlier record that would not fit alone. The whole plan runs under one acquisition of the
//! shard's lock, so no intermediate state is visible.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use ringhold_model::{Generation, NamespaceId, Version, config::Backend, value::Tier};

use super::needs::{Need, Needs};
use crate::{
    records::{Block, Reason, RecordLocation, Slot, charge},
    table::{
        Change, Effect, EffectKey, Incoming, Record, Shard, Shared, Shortage, SpaceInfo, View, range::fills::ChunkRoom,
    },
};

/// The most keys in a plan for which a key is looked up by linear search. Larger plans use a hash map.
const SEARCHED_MAX: usize = 8;

/// Replicated changes that are applied atomically.
///
/// Executing a plan empties it and keeps its allocations for reuse.
pub(crate) struct Plan<'a> {
    shared: &'a Shared,
    view: &'a View,
    keys: Vec<Planned<'a>>,
    /// The index in `keys` of the last key with each hash. It is used only above `SEARCHED_MAX` keys.
    positions: HashMap<u64, usize>,
    needs: Needs,
    /// The number of changes that have been added to the plan. It numbers the changes, so that the keys can be written
    /// to the table in the order in which they were last changed.
    changes: usize,
}

/// The planned final state of one key.
struct Planned<'a> {
    info: &'a SpaceInfo,
    hash: u64,
    key: EffectKey,
    existing: Option<Existing>,
    record: Option<Record>,
    /// Why the key's record was removed. An invalidation outranks an eviction, and all other reasons count as a delete.
    reason: Reason,
    /// The last other record that the plan both stores and evicts or invalidates. It never reaches the table, but its row
    /// is in the backend.
    unseen: Option<(Block, Reason)>,
    /// The last pending write that the plan both stores and invalidates. It never reaches the table, but its row in the
    /// journal must still hide the value that it overwrote.
    invalidated_write: Option<Block>,
    /// The record's charge after the changes so far, or `None` if the key has no record.
    charge: Option<Need>,
    /// The position of the key's last change among all changes of the plan, counting from 1. It is 0 if the key is
    /// unchanged.
    last: usize,
    /// The index of the previous key with the same hash.
    before: Option<usize>,
}

#[derive(Clone, Copy)]
struct Existing {
    at: u32,
    version: Version,
    is_cleared: bool,
    /// Whether the record has already moved to its space's new pool.
    has_changed_pool: bool,
}

impl<'a> Plan<'a> {
    pub(crate) fn new(shared: &'a Shared, view: &'a View) -> Self {
        Self { shared, view, keys: Vec::new(), positions: HashMap::new(), needs: Needs::default(), changes: 0 }
    }

    /// Adds an effect to the plan, and returns whether it frees room. An effect for an unknown namespace or a cleared
    /// generation changes nothing.
    pub(crate) fn add(&mut self, shard: &Shard, effect: &Effect) -> bool {
        let Some(info) = self.space(shard, (effect.namespace, effect.backend), effect.generation) else { return false };
        match &effect.change {
            Change::Store(record) => {
                let (mut record, is_local) = (record.clone(), self.shared.local.has_tiers(info.backend));
                if is_local && record.block.is_cached() && self.shared.declines_value(info, &record.block) {
                    record.block = record.block.without_value();
                }
                if is_local && record.block.is_uncached() {
                    let location =
                        RecordLocation { namespace: info.namespace, backend: info.backend, hash: effect.hash };
                    self.shared.local.set_valueless(location, true);
                }
                self.store(shard, info, effect.hash, record)
            }
            Change::Edit(_) => false,
            Change::Remove { key, version, reason } => {
                self.remove(shard, info, (effect.hash, key), (*version, *reason))
            }
            Change::DropCachedValue { key, version } => {
                self.drop_cached_value(shard, info, (effect.hash, key), *version)
            }
            Change::Clean { key, version } => self.clean(shard, info, (effect.hash, key), *version),
        }
    }

    /// Resolves an edit into the whole record that it produces. Returns `false` if the edit's base version is missing.
    /// Other effects are left as they are.
    pub(crate) fn resolve_edit(&mut self, shard: &Shard, version: Version, effect: &mut Effect) -> bool {
        let Change::Edit(edit) = &effect.change else { return true };
        let Some(info) = self.space(shard, (effect.namespace, effect.backend), effect.generation) else {
            // The edit's space was cleared or removed, so there is no record to edit. Turn the effect into a removal,
            // which changes nothing here or on any replica to which this node later sends it.
            let (key, version) = (EffectKey::Key(edit.key.clone()), edit.delta.base);
            effect.change = Change::Remove { key, version, reason: Reason::Deleted };
            return true;
        };
        let at = self.key(shard, info, effect.hash, EffectKey::Key(edit.key.clone()));
        let planned = &self.keys[at];
        let existing = planned.existing.filter(|existing| planned.charge.is_some() && !existing.is_cleared);
        let current = match (&planned.record, existing) {
            (Some(record), _) => Some(&record.block),
            (None, existing) => existing.map(|existing| shard.slots.get(existing.at).block()),
        };
        let Some(record) = current.and_then(|current| edit.apply(current, version)) else { return false };
        effect.delta = Some(edit.delta.clone());
        effect.change = Change::Store(record);
        true
    }

    /// Adds a record from a chunk to the plan.
    pub(crate) fn add_record(
        &mut self,
        shard: &Shard,
        space: (NamespaceId, Backend),
        generation: Generation,
        hash: u64,
        record: Record,
    ) {
        if let Some(info) = self.space(shard, space, generation) {
            self.store(shard, info, hash, record);
        }
    }

    /// Adds the removal of a retained record to the plan.
    pub(crate) fn remove_record(&mut self, shard: &Shard, slot: &Slot) {
        let Some(space) = shard.space_at(slot.space) else { return };
        if let Some(info) = self.space(shard, (space.namespace, space.backend), space.generation) {
            let key = EffectKey::Record(slot.block().clone());
            self.remove(shard, info, (slot.hash, &key), (slot.block().version(), Reason::Wiped));
        }
    }

    /// Reserves room for a chunk that has not arrived yet. The caller must release it.
    pub(crate) fn reserve_for_chunk(&mut self, shard: &Shard, room: &ChunkRoom) -> Result<(), Shortage> {
        self.clear();
        for (pool, items, bytes) in &room.pools {
            self.needs.add(pool, Need { items: *items as i64, bytes: *bytes as i64 });
        }
        self.reserve(shard)
    }

    fn space(
        &self,
        shard: &Shard,
        (namespace, backend): (NamespaceId, Backend),
        generation: Generation,
    ) -> Option<&'a SpaceInfo> {
        let info: &SpaceInfo = self.view.space(namespace, backend)?;
        (!info.is_removed() && generation >= shard.generation(info)).then_some(info)
    }

    fn store(&mut self, shard: &Shard, info: &'a SpaceInfo, hash: u64, mut record: Record) -> bool {
        if record.block.is_cached() && self.shared.local.has_tiers(info.backend) {
            record.block = record.block.in_tier(Tier::Passing);
        }
        let charge = self.need_of(&record.block);
        let at = self.key(shard, info, hash, EffectKey::Record(record.block.clone()));
        self.keys[at].record = Some(record);
        self.charge(shard, at, Some(charge))
    }

    fn remove(
        &mut self,
        shard: &Shard,
        info: &'a SpaceInfo,
        (hash, key): (u64, &EffectKey),
        (version, reason): (Version, Reason),
    ) -> bool {
        let at = self.key(shard, info, hash, key.clone());
        let planned = &mut self.keys[at];
        let exists = planned.charge.is_some();
        let current = match &planned.record {
            Some(record) => Some(record.block.version()),
            None => planned.existing.filter(|existing| exists && !existing.is_cleared).map(|existing| existing.version),
        };
        if current != Some(version) {
            return false;
        }
        let removed = planned.record.take();
        if matches!(reason, Reason::Invalidated | Reason::Evicted) {
            if planned.reason != Reason::Invalidated {
                planned.reason = reason;
            }
            match removed.map(|record| record.block).filter(Block::has_row) {
                Some(block) if !block.is_dirty() => planned.unseen = Some((block, reason)),
                Some(block) if reason == Reason::Invalidated => planned.invalidated_write = Some(block),
                _ => {}
            }
        }
        self.charge(shard, at, None)
    }

    /// Plans dropping a record's cached value, unless the value has not been written to this node's disk yet. Returns
    /// whether that frees room.
    fn drop_cached_value(
        &mut self,
        shard: &Shard,
        info: &'a SpaceInfo,
        (hash, key): (u64, &str),
        version: Version,
    ) -> bool {
        let location = RecordLocation { namespace: info.namespace, backend: info.backend, hash };
        let is_local = self.shared.local.has_tiers(info.backend);
        let at = self.key(shard, info, hash, EffectKey::Key(key.into()));
        let planned = &mut self.keys[at];
        let record = match (&planned.record, planned.existing) {
            (Some(record), _) if !is_local => record.clone(),
            (None, Some(existing)) if planned.charge.is_some() && !existing.is_cleared => {
                if self.shared.local.is_unwritten(location) {
                    return false;
                }
                Record::of(shard.slots.get(existing.at))
            }
            _ => return false,
        };
        if record.block.version() != version || !record.block.is_cached() {
            return false;
        }
        let block = record.block.without_value();
        let charge = self.need_of(&block);
        self.keys[at].record = Some(Record { block, ..record });
        self.charge(shard, at, Some(charge))
    }

    fn clean(&mut self, shard: &Shard, info: &'a SpaceInfo, (hash, key): (u64, &str), version: Version) -> bool {
        let at = self.key(shard, info, hash, EffectKey::Key(key.into()));
        let planned = &self.keys[at];
        let record = match (&planned.record, planned.existing) {
            (Some(record), _) => record.clone(),
            (None, Some(existing)) if planned.charge.is_some() && !existing.is_cleared => {
                Record::of(shard.slots.get(existing.at))
            }
            _ => return false,
        };
        if record.block.version() == version && record.block.is_dirty() {
            let block = record.block.in_tier(Tier::Both);
            let charge = self.need_of(&block);
            self.keys[at].record = Some(Record { block, ..record });
            self.charge(shard, at, Some(charge));
        }
        false
    }

    fn need_of(&self, block: &Block) -> Need {
        Need { items: charge::items(block) as i64, bytes: (self.shared.charge)(block) as i64 }
    }

    /// Sets a key's new charge and updates the plan's needs. Returns whether the charge has fallen.
    fn charge(&mut self, shard: &Shard, at: usize, charge: Option<Need>) -> bool {
        self.changes += 1;
        let planned = &mut self.keys[at];
        // Decide which pool is charged if the space has moved to a new pool. Overwriting a record keeps it in the pool
        // that it is in. A new key, or one whose old record was cleared, goes into the new pool.
        let has_changed = planned.existing.is_none_or(|existing| existing.is_cleared || existing.has_changed_pool);
        let had_changed = match planned.existing {
            Some(existing) if planned.last == 0 => existing.has_changed_pool,
            _ => has_changed,
        };
        planned.last = self.changes;
        let former = std::mem::replace(&mut planned.charge, charge).unwrap_or_default();
        let change = charge.unwrap_or_default().minus(former);
        // Take the pool from the shard's copy of the space, because the view may name a different one. The room must be
        // reserved in the same pool to which the shard will later release it.
        let space = shard.space_at(planned.info.number);
        let pool = |has_changed| {
            space.map_or_else(|| &shard.settings_for(planned.info).pool, |space| space.pool_by(has_changed))
        };
        if has_changed == had_changed {
            self.needs.add(pool(has_changed), change);
        } else {
            self.needs.add(pool(had_changed), Need::default().minus(former));
            self.needs.add(pool(has_changed), charge.unwrap_or_default());
        }
        change.items < 0 || change.bytes < 0
    }

    /// Returns a key's index in the plan, adding the key if it is new.
    fn key(&mut self, shard: &Shard, info: &'a SpaceInfo, hash: u64, key: EffectKey) -> usize {
        let is_same_key = |planned: &Planned<'_>| {
            planned.hash == hash && planned.info.number == info.number && planned.key.bytes() == key.bytes()
        };
        let mut before = None;
        if self.keys.len() <= SEARCHED_MAX {
            if let Some(at) = self.keys.iter().position(is_same_key) {
                return at;
            }
        } else {
            before = self.positions.get(&hash).copied();
            let mut next = before;
            while let Some(at) = next {
                if is_same_key(&self.keys[at]) {
                    return at;
                }
                next = self.keys[at].before;
            }
        }
        let existing = shard.find(info.number, hash, key.bytes()).map(|at| {
            let slot = shard.slots.get(at);
            let (version, has_changed_pool) = (slot.block().version(), slot.has_changed_pool());
            (Existing { at, version, is_cleared: shard.is_cleared(slot), has_changed_pool }, slot)
        });
        let charge = existing.map(|(_, slot)| self.need_of(slot.block()));
        let existing = existing.map(|(existing, _)| existing);
        self.keys.push(Planned {
            info,
            hash,
            key,
            existing,
            record: None,
            reason: Reason::Deleted,
            unseen: None,
            invalidated_write: None,
            charge,
            last: 0,
            before,
        });
        self.index();
        self.keys.len() - 1
    }

    /// Adds the newest key to `positions`, or all keys when the plan first outgrows the linear search.
    fn index(&mut self) {
        let count = self.keys.len();
        let new = if count == SEARCHED_MAX + 1 { 0 } else { count - 1 };
        if count > SEARCHED_MAX {
            for at in new..count {
                let former = self.positions.insert(self.keys[at].hash, at);
                self.keys[at].before = former;
            }
        }
    }

    /// Reserves the net room of all changes so far.
    pub(crate) fn reserve(&self, shard: &Shard) -> Result<(), Shortage> {
        if self.needs.has_new_items() && shard.slots.is_full() {
            return Err(Shortage { space: None, items: 1, bytes: 0 });
        }
        self.needs.reserve(&self.shared.total).map_err(|(pool, (items, bytes))| {
            let space = pool.and_then(|pool| self.view.spaces.iter().find(|info| Arc::ptr_eq(&info.pool, &pool)));
            Shortage { space: space.map(|info| info.key()), items, bytes }
        })
    }

    /// Charges the plan's room to the budgets even though that exceeds their limits, and adds it to the statistics of
    /// overdrawn items and bytes.
    pub(crate) fn overdraw(&self) {
        let (items, bytes) = self.needs.overdraw(&self.shared.total);
        self.shared.overdrawn_items.fetch_add(items, Relaxed);
        self.shared.overdrawn_bytes.fetch_add(bytes, Relaxed);
    }

    /// Applies the plan, whose room must be reserved. Removed and replaced blocks are added to `to_drop`, to be dropped
    /// after unlocking.
    pub(crate) fn execute(&mut self, shard: &mut Shard, to_drop: &mut Vec<Block>) {
        if self.keys.len() > 1 {
            self.keys.sort_by_key(|planned| planned.last);
        }
        for planned in self.keys.drain(..).filter(|planned| planned.last > 0) {
            to_drop.extend(planned.execute(self.shared, shard));
        }
        self.needs.release(&self.shared.total);
        self.clear();
    }

    /// Discards all planned changes.
    pub(crate) fn clear(&mut self) {
        self.keys.clear();
        self.positions.clear();
        self.needs.clear();
        self.changes = 0;
    }
}

impl Planned<'_> {
    /// Writes the key's final state to the table, and returns the block that was replaced or removed. It does not
    /// update the budgets, because the plan does that for all keys together.
    fn execute(self, shared: &Shared, shard: &mut Shard) -> Option<Block> {
        let mut existing = self.existing;
        let mut to_drop = None;
        if let Some(Existing { at, is_cleared, .. }) = existing
            && (is_cleared || self.record.is_none())
        {
            let unlinked = shard.unlink(shared, at);
            shard.drop_row(
                shared,
                (unlinked.space, self.hash),
                &unlinked.record.block,
                ((!is_cleared).then_some(self.reason), 0),
            );
            if let Some(block) = self.invalidated_write.filter(|_| !is_cleared) {
                shard.drop_unseen_row(shared, (self.info, self.hash), &block);
            }
            if is_cleared && let Some(space) = shard.spaces[usize::from(unlinked.space)].as_mut() {
                space.purged(unlinked.generation, unlinked.record.deadline_ms, unlinked.part);
            }
            to_drop = Some(unlinked.record.block);
            existing = None;
        }
        if let Some((block, reason)) = self.unseen {
            shard.drop_unseen_shared_row(shared, (self.info, self.hash), &block, reason);
        }
        let Some(record) = self.record else { return to_drop };
        let tick = shared.tick();
        let incoming = Incoming::replicated(record, (self.info, self.hash), tick);
        let Some(Existing { at, .. }) = existing else {
            shard.insert(shared, incoming);
            return to_drop;
        };
        if shard.parts[shard.part_index(shared, self.hash)].is_listed {
            shard.touch(at, tick);
        }
        shard.replace(shared, at, incoming).0
    }
}
