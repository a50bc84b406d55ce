//! Records that their backend does not have yet (`write_behind`): they are *dirty*.
//!
//! Such a record is in two tiers, and memory never lets go of it. On this node's disk it has a row in the *journal*, which is written as
//! rows of backends on disks are (`local`). Its primary gives it to the backend, and then says by an effect that it is *clean*: from then on
//! it is as any record in two tiers, and its row in the journal goes, here and at the copies.

use std::{
    collections::BTreeMap,
    ops::Bound::{Excluded, Unbounded},
    sync::atomic::Ordering::Relaxed,
};

use ringhold_model::{MembershipId, NamespaceId, Version, config::Backend, value::Tier};

use super::local::Unwritten;
use crate::{
    records::{Block, RecordLocation, Rows},
    table::{Change, Effect, Engine, Now},
};

/// What a backend has yet to be given by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// Whose records.
    pub space: (NamespaceId, Backend),
    /// Records.
    pub records: u64,
    /// For how long the oldest has been waiting, in milliseconds.
    pub oldest_ms: u64,
}

impl Engine {
    /// Whether there ever was such a record here.
    pub fn has_behind(&self) -> bool {
        self.shared.dirty.is_used.load(Relaxed)
    }

    /// How many records this node holds, as primary or copy, that their backends do not have.
    pub fn dirty_count(&self) -> usize {
        self.shared.dirty.locations.lock().len()
    }

    /// Whether a namespace may have one more such record. One namespace may use all of `max`. Beyond that, a reserve of a tenth of `max`
    /// is left to namespaces that have less than a hundredth of it, so that they do not pay for the backlog of another.
    pub fn has_room_behind(&self, namespace: NamespaceId, max: usize) -> bool {
        let locations = self.shared.dirty.locations.lock();
        let is_small = || {
            let first = |backend| RecordLocation { namespace, backend, hash: 0 };
            let of_backend =
                |backend| locations.range(first(backend)..=RecordLocation { hash: u64::MAX, ..first(backend) });
            Backend::ALL.iter().copied().flat_map(of_backend).nth(max.saturating_sub(1) / 100).is_none()
        };
        locations.len() < max || (locations.len() - max < max.div_ceil(10) && is_small())
    }

    /// Whether there is such a record at a location.
    pub fn is_dirty(&self, location: RecordLocation) -> bool {
        self.shared.dirty.has(location)
    }

    /// Whether this node is primary of the range of a location.
    pub fn leads(&self, location: RecordLocation) -> bool {
        let shard = self.shard_of(location.hash).lock();
        shard.parts[shard.part_index(&self.shared, location.hash)].range.is_primary()
    }

    /// Whether one is there, and not in the journal.
    pub fn lacks_journal(&self, location: RecordLocation) -> bool {
        self.is_dirty(location) && self.shared.local.is_unwritten(location)
    }

    /// Locations of a backend after this one with dirty records, since before `until_ms`, at most `max`, ascending.
    pub fn dirty_locations(
        &self,
        backend: Backend,
        after: Option<RecordLocation>,
        (until_ms, max): (u64, usize),
    ) -> Vec<RecordLocation> {
        let locations = self.shared.dirty.locations.lock();
        let locations = locations.range((after.map_or(Unbounded, Excluded), Unbounded));
        let is_wanted =
            |(location, since): &(&RecordLocation, &u64)| location.backend == backend && **since <= until_ms;
        locations.filter(is_wanted).take(max).map(|(location, _)| *location).collect()
    }

    /// The dirty records at a location that this node leads, as they are to be given to the backend. One that is not committed is left for
    /// later: nobody may have been told of it.
    pub fn dirty(&self, location: RecordLocation, now: Now) -> Vec<Unwritten> {
        let view = self.view.load();
        let Some(info) = view.space(location.namespace, location.backend) else { return Vec::new() };
        let shard = self.shard_of(location.hash).lock();
        let part = &shard.parts[shard.part_index(&self.shared, location.hash)];
        let generation = shard.generation(info);
        let slots = shard.at_hash(info.number, location.hash).map(|at| shard.slots.get(at));
        let slots = slots.filter(|slot| slot.bytes().is_dirty() && shard.is_live(slot, now.mono_ms));
        let slots =
            slots.filter(|slot| part.uncommitted(info.key(), location.hash, slot.bytes().key_bytes()).is_none());
        let record = |slot: &crate::records::slab::Slot| {
            let row = slot.bytes().stub()?.stamp;
            let block = self.opened(info.key(), slot.bytes()).ok()?;
            let ttl_ms = slot.ttl_ms(now.mono_ms);
            Some(Unwritten {
                location,
                block,
                ttl_ms,
                row,
                generation,
                since: MembershipId(0),
                in_tiers: true,
                is_dirty: true,
            })
        };
        let records = slots.filter_map(record);
        if part.range.is_primary() && part.range.is_open() { records.collect() } else { Vec::new() }
    }

    /// The backend has the row of a record: it is clean, if it is still this version. False: that cannot be said to copies now.
    pub fn clean(&self, location: RecordLocation, block: &Block) -> bool {
        let (shared, view) = (&self.shared, self.view.load());
        let Some(info) = view.space(location.namespace, location.backend) else { return true };
        let mut shard = self.shard_of(location.hash).lock();
        let Some(at) = shard.find(info.number, location.hash, block.key_bytes()) else { return true };
        let slot = shard.slots.get(at);
        let there = slot.bytes().clone();
        if there.version() != block.version() || !there.is_dirty() || shard.is_stale(slot) {
            return true;
        }
        let part = shard.part_index(shared, location.hash);
        let range = &shard.parts[part].range;
        let has_room = range.has_spare_room() && shared.dropped.has_room(Rows::Journal);
        if !range.is_primary() || !range.may_order() || !has_room {
            return false;
        }
        let generation = shard.generation(info);
        shard.parts[part].submit(&shared.ranges, |_| Effect {
            namespace: location.namespace,
            backend: location.backend,
            generation,
            hash: location.hash,
            change: Change::Clean { key: there.key().into(), version: there.version() },
            delta: None,
            reply: None,
            op: None,
            before: None,
        });
        let former = shard.slots.get_mut(at).block.replace(there.in_tier(Tier::Both));
        shard.drop_journal_row(shared, (info.number, location.hash), &there);
        drop(shard);
        drop(former);
        true
    }

    /// What this node, as primary, has yet to give to backends, ascending by namespace.
    pub fn lags(&self, now: Now) -> Vec<Lag> {
        if !self.has_behind() {
            return Vec::new();
        }
        let mut leads = Vec::new();
        for shard in &self.shards {
            leads.extend(shard.lock().parts.iter().map(|part| part.range.is_primary()));
        }
        let mut lags = BTreeMap::<(NamespaceId, Backend), Lag>::new();
        let locations = self.shared.dirty.locations.lock();
        let is_mine = |location: &RecordLocation| leads[(location.hash >> (64 - self.shared.range_bits)) as usize];
        for (location, since) in locations.iter().filter(|(location, _)| is_mine(location)) {
            let space = (location.namespace, location.backend);
            let lag = lags.entry(space).or_insert(Lag { space, records: 0, oldest_ms: 0 });
            lag.records += 1;
            lag.oldest_ms = lag.oldest_ms.max(now.mono_ms.saturating_sub(*since));
        }
        lags.into_values().collect()
    }

    /// Whether a row of the journal is that of a dirty record.
    pub fn names_journal_row(&self, location: RecordLocation, key: &str, row: Version) -> bool {
        self.find(location, key.as_bytes()).is_some_and(|(shard, at)| {
            let block = shard.slots.get(at).bytes();
            block.is_dirty() && block.stub().is_some_and(|stub| stub.stamp == row)
        })
    }
}
