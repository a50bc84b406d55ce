//! Saves a stopped engine's replicas, and loads them into a new engine (rule C7, decision 26).
//!
//! A loaded engine is in the state of a node that has been paused. It therefore needs no rules of its own: the next
//! cluster state wipes or retains the ranges whose memberships have ended, applies later clears, and starts the
//! takeovers.

use std::sync::Arc;

use parking_lot::Mutex;
use ringhold_model::{
    Epoch, Generation, Incarnation, NamespaceId, NodeId, RangeId,
    cluster::{ClusterState, Member, RangeRecord},
    config::Backend,
    fail_point::FailPoint,
    key::{is_internal, range_of},
};
use serde::{Deserialize, Serialize};

use crate::{
    records::{Block, RecordLocation, Slot},
    replica::{
        Entry,
        message::{ChangeRef, ChunkRecord, EffectRef, OpRecord, RepliedChange},
    },
    replication::plan::Plan,
    seal::{Dictionary, DictionaryRef},
    table::{Change, Effect, Engine, Now, Record, Shard},
};

/// Loaded records may exceed the memory cap by the cap divided by this number. A node that was full can have saved a
/// little more than its limit, and its structures can have other charges when they are rebuilt.
const CAP_TOLERANCE_DIVISOR: u64 = 16;

/// One message of a node's file. Each range consists of its records, its tail and its end, in that order.
///
/// Files outlive releases, so variants may only be added at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SavedPart<'a> {
    /// A record of the range.
    Record(#[serde(borrow)] ChunkRecord<'a>),
    /// An effect of the range's tail. The records already include it.
    Effect(#[serde(borrow)] EffectRef<'a>),
    /// The end of the range, without which its other parts are ignored.
    End(SavedRange),
    /// The end of a range whose records are only retained (rule C9).
    Retained {
        /// The range's id.
        range: RangeId,
        /// The range's number of resets, which must not have changed if the records are to be reused.
        resets: u32,
    },
    /// A dictionary, which precedes the first record or effect that needs it.
    Dictionary(#[serde(borrow)] DictionaryRef<'a>),
}

/// The membership and the position in the range's history at which a replica was saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedRange {
    /// The range's id.
    pub range: RangeId,
    /// The node's membership.
    pub member: Member,
    epoch: Epoch,
    resets: u32,
    applied: u64,
    committed: u64,
    operations: Vec<OpRecord>,
}

/// Builds an engine from saved parts.
#[derive(Debug)]
pub struct Loader {
    engine: Engine,
    /// The time between saving and loading, by which all TTLs are shortened.
    elapsed_ms: u64,
    now: Now,
    /// The records and the tail of the current range, which enter the table only when the range is complete.
    records: Vec<((NamespaceId, Backend), Generation, u64, Record)>,
    tail: Vec<Entry<Effect>>,
    /// The dictionaries so far, which later parts may need.
    dictionaries: Vec<Arc<Dictionary>>,
    /// The charge of all records so far that count towards the node's limit.
    bytes: u64,
    bytes_max: Option<u64>,
}

impl Engine {
    /// Passes all in-sync replicas to `write`, part by part. The node must have stopped serving and replicating for
    /// good.
    ///
    /// # Errors
    /// Returns the first error of `write`.
    pub fn save<E>(&self, now: Now, mut write: impl FnMut(&SavedPart<'_>) -> Result<(), E>) -> Result<(), E> {
        self.shared.dictionaries.saved.lock().clear();
        for shard in &self.shards {
            // The lock is held throughout, because a blocking thread may still be finishing a request.
            let shard = shard.lock();
            (0..shard.parts.len()).try_for_each(|part| self.save_range(&shard, part, now, &mut write))?;
        }
        Ok(())
    }

    /// Returns the ranges that have only retained records, each with its number of items.
    pub fn retained_ranges(&self) -> Vec<(RangeId, u64)> {
        let mut ranges = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let retained = shard.parts.iter().filter(|part| part.range.has_only_retained());
            ranges.extend(retained.map(|part| (part.range.id(), part.sums.digest().items)));
        }
        ranges
    }

    /// Passes the retained records of one of the [`Engine::retained_ranges`] to `write`, followed by its end. Any subset of
    /// them is valid, so they can be left out with `has_records`.
    ///
    /// # Errors
    /// Returns the first error of `write`.
    pub fn save_retained<E>(
        &self,
        range: RangeId,
        has_records: bool,
        now: Now,
        mut write: impl FnMut(&SavedPart<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let shard = self.shard_of(self.start_of(range)).lock();
        let part = shard.part_of(range);
        if has_records && shard.parts[part].range.has_only_retained() {
            let mut slots = shard.slots_of(&self.shared, part);
            slots.retain(|at| shard.is_reusable(&self.shared, shard.slots.get(*at)));
            self.save_records(&shard, slots, now, &mut write)?;
        }
        write(&SavedPart::Retained { range, resets: shard.parts[part].range.resets() })
    }

    /// Sets the incarnation of a loaded engine, which is known only when the node has joined its cluster.
    pub const fn set_incarnation(&mut self, incarnation: Incarnation) {
        self.shared.local.set_run(incarnation);
    }

    /// Shortens all TTLs of a loaded engine, which must not have applied another cluster state yet.
    pub fn shorten_ttls(&mut self, by_ms: u64) {
        for shard in self.shards.iter_mut().map(Mutex::get_mut) {
            let mut at = 0;
            while shard.slots.has(at) {
                if let Some(slot) = shard.slots.live(at).filter(|slot| slot.deadline_ms() != 0) {
                    let mut record = Record::of(slot);
                    record.shorten_ttl(by_ms);
                    let slot = shard.slots.get_mut(at);
                    slot.set_deadline_ms(record.deadline_ms);
                    slot.block.replace(record.block);
                }
                at += 1;
            }
            for effect in shard.parts.iter_mut().flat_map(|part| part.range.tail_effects_mut()) {
                match &mut effect.change {
                    Change::Store(record) => record.shorten_ttl(by_ms),
                    Change::Edit(edit) => edit.shorten_ttl(by_ms),
                    Change::Remove { .. } | Change::DropCachedValue { .. } | Change::Clean { .. } => {}
                }
            }
        }
    }

    fn save_range<E>(
        &self,
        shard: &Shard,
        part: usize,
        now: Now,
        write: &mut impl FnMut(&SavedPart<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let range = &shard.parts[part].range;
        let Some(member) = range.member().filter(|_| range.is_in_sync()) else { return Ok(()) };
        // A range that is being wiped has only the records of an earlier membership.
        let slots = if range.is_wiping() { Vec::new() } else { shard.slots_of(&self.shared, part) };
        self.save_records(shard, slots, now, write)?;
        let has_tail = !FailPoint::SaveWithoutTail.is_set();
        for Entry { version, effect } in range.tail().iter().filter(|_| has_tail) {
            effect.stored().map_or(Ok(()), |block| self.save_dictionary(block, write))?;
            write(&SavedPart::Effect(effect.to_ref(*version, false, now.mono_ms)))?;
        }
        write(&SavedPart::End(SavedRange {
            range: range.id(),
            member,
            epoch: range.epoch(),
            resets: range.resets(),
            applied: range.applied(),
            committed: if has_tail { range.committed() } else { range.applied() },
            operations: range.operations.records().collect(),
        }))
    }

    fn save_records<E>(
        &self,
        shard: &Shard,
        slots: Vec<u32>,
        now: Now,
        write: &mut impl FnMut(&SavedPart<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        for slot in slots.into_iter().map(|at| shard.slots.get(at)).filter(|slot| !shard.is_cleared(slot)) {
            let Some(space) = shard.space_at(slot.space) else { continue };
            let (namespace, backend, generation, hash) = (space.namespace, space.backend, space.generation, slot.hash);
            let mut record = Record::of(slot);
            if let Some(stub) = self.stub_of_cached(slot, RecordLocation { namespace, backend, hash }) {
                record.block = stub;
            }
            self.save_dictionary(&record.block, write)?;
            let record = record.to_ref(now.mono_ms);
            write(&SavedPart::Record(ChunkRecord { namespace, backend, generation, hash, record }))?;
        }
        Ok(())
    }

    /// Writes a block's dictionary, unless it has none or the file has it already.
    fn save_dictionary<E>(
        &self,
        block: &Block,
        write: &mut impl FnMut(&SavedPart<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let is_new = |dictionary: &&Dictionary| self.shared.dictionaries.saved.lock().insert(dictionary.label.id);
        block
            .dictionary()
            .filter(is_new)
            .map_or(Ok(()), |dictionary| write(&SavedPart::Dictionary(dictionary.to_ref())))
    }

    /// Returns a record without its cached value, if its backend has that value.
    fn stub_of_cached(&self, slot: &Slot, location: RecordLocation) -> Option<Block> {
        let block = slot.block();
        let has_row = block.is_cached() && !block.is_dirty() && !self.shared.local.is_unwritten(location);
        has_row.then(|| block.without_value())
    }
}

impl Loader {
    /// Prepares a new engine for the parts that node `me` saved under the cluster state `state`, `elapsed_ms` ago.
    pub fn new(engine: Engine, state: &ClusterState, me: NodeId, elapsed_ms: u64, now: Now) -> Self {
        let mut without_roles = state.clone();
        for record in &mut without_roles.ranges {
            *record = RangeRecord { epoch: record.epoch, resets: record.resets, ..RangeRecord::default() };
        }
        engine.apply_view(&without_roles, me, now);
        let max_memory = engine.view.load().default_space().map_or(0, |info| info.config.max_memory);
        let bytes_max = engine.shared.memory_cap.map(|cap| cap.loadable(max_memory));
        Self {
            engine,
            elapsed_ms,
            now,
            records: Vec::new(),
            tail: Vec::new(),
            dictionaries: Vec::new(),
            bytes: 0,
            bytes_max,
        }
    }

    /// Adds the next part. Returns `None` if it is inconsistent or [does not fit](Self::is_full), after which no more
    /// parts may be added.
    pub fn add(&mut self, part: SavedPart<'_>) -> Option<()> {
        match part {
            SavedPart::Record(ChunkRecord { namespace, backend, generation, hash, mut record }) => {
                self.age(&mut record.ttl_ms);
                let record = Record::from_ref(&record, namespace, &self.engine.shared.dictionaries, self.now.mono_ms)?;
                if backend == Backend::Memory && !is_internal(namespace) {
                    self.bytes += (self.engine.shared.charge)(&record.block);
                }
                if self.is_full() {
                    return None;
                }
                self.records.push(((namespace, backend), generation, hash, record));
            }
            SavedPart::Effect(mut effect) => {
                self.age_change(&mut effect.change);
                let decoded = Effect::from_ref(&effect, &self.engine.shared.dictionaries, self.now.mono_ms)?;
                self.tail.push(Entry { version: effect.version, effect: decoded });
            }
            SavedPart::End(range) => self.finish_range(range)?,
            SavedPart::Retained { range, resets } => self.finish_retained(range, resets)?,
            SavedPart::Dictionary(saved) => {
                self.dictionaries.push(self.engine.add_dictionary(Dictionary::from_ref(&saved)?))
            }
        }
        Some(())
    }

    /// Whether the records exceed the engine's [cap](Engine::with_memory_cap). A replica may not drop single records
    /// (rule E2), so the current range and all later ones are left out.
    pub fn is_full(&self) -> bool {
        self.bytes_max.is_some_and(|cap| self.bytes > cap + cap / CAP_TOLERANCE_DIVISOR)
    }

    /// Returns the engine with all complete ranges. It leads none of them until it applies the next cluster state.
    pub fn finish(self) -> Engine {
        self.engine
    }

    /// Shortens a record's TTL. A record's TTL is a signed number on the wire, so that its stale window runs on too.
    fn age(&self, ttl_ms: &mut Option<u64>) {
        *ttl_ms = ttl_ms.map(|ttl_ms| (ttl_ms as i64).saturating_sub_unsigned(self.elapsed_ms) as u64);
    }

    fn age_change(&self, change: &mut ChangeRef<'_>) {
        match change {
            ChangeRef::Store(record)
            | ChangeRef::Replied { change: RepliedChange::Store(record), .. }
            | ChangeRef::Shared { change: RepliedChange::Store(record), .. } => {
                self.age(&mut record.ttl_ms);
            }
            ChangeRef::Edit(delta) | ChangeRef::Replied { change: RepliedChange::Edit(delta), .. } => {
                delta.ttl_ms = delta.ttl_ms.map(|ttl_ms| ttl_ms.saturating_sub(self.elapsed_ms));
            }
            _ => {}
        }
    }

    /// Stores a range's retained records as far as they fit.
    fn finish_retained(&mut self, id: RangeId, resets: u32) -> Option<()> {
        let (engine, range_bits) = (&self.engine, self.engine.shared.range_bits as u8);
        let is_inside = self.records.iter().all(|(_, _, hash, _)| range_of(*hash, range_bits) == id);
        if u32::from(id.0) >> range_bits != 0 || !is_inside || !self.tail.is_empty() {
            return None;
        }
        let view = engine.view.load();
        let mut shard = engine.shard_of(engine.start_of(id)).lock();
        let part = shard.part_of(id);
        let range = &shard.parts[part].range;
        if range.member().is_some() {
            return None;
        }
        let is_current = range.resets() == resets;
        let (mut plan, mut replaced) = (Plan::new(&engine.shared, &view), Vec::new());
        for (space, generation, hash, record) in self.records.drain(..).filter(|_| is_current) {
            plan.add_record(&shard, space, generation, hash, record);
            match plan.reserve(&shard) {
                Ok(()) => plan.execute(&mut shard, &mut replaced),
                Err(_) => plan.clear(),
            }
        }
        shard.parts[part].range.retain_loaded();
        Some(())
    }

    fn finish_range(&mut self, saved: SavedRange) -> Option<()> {
        let SavedRange { range: id, member, epoch, resets, applied, committed, operations } = saved;
        let (engine, range_bits) = (&self.engine, self.engine.shared.range_bits as u8);
        let is_inside = self.records.iter().all(|(_, _, hash, _)| range_of(*hash, range_bits) == id);
        let positions = self.tail.iter().rev().map(|entry| entry.version.seq);
        let is_gapless = positions.eq((1..=applied).rev().take(self.tail.len()));
        if u32::from(id.0) >> range_bits != 0 || !is_inside || !is_gapless {
            return None;
        }
        let view = engine.view.load();
        let mut shard = engine.shard_of(engine.start_of(id)).lock();
        let part = shard.part_of(id);
        let range = &mut shard.parts[part].range;
        let record = RangeRecord { epoch, resets, in_sync: vec![member], ..RangeRecord::default() };
        range.set_record(&record, &[], member.node, &mut Vec::new());
        range.restore_history(applied, committed, std::mem::take(&mut self.tail));
        operations.into_iter().for_each(|operation| range.operations.absorb(operation, self.now.mono_ms));
        let (mut plan, mut replaced) = (Plan::new(&engine.shared, &view), Vec::new());
        for (space, generation, hash, record) in self.records.drain(..) {
            plan.add_record(&shard, space, generation, hash, record);
            // The records fitted when they were saved, unless a limit had just been lowered. A replica may not drop
            // any of them on its own (rule E2), so their primaries evict the excess later.
            if plan.reserve(&shard).is_err() {
                plan.overdraw();
            }
            plan.execute(&mut shard, &mut replaced);
        }
        Some(())
    }
}
