//! Records of backends on this node's own disk, which have one of two forms: *whole*, or with a stub in place of the value.
//!
//! The form is this node's own matter, no effect: what other nodes are told is always whole, and a record costs the same in both.
//! Every record comes into the table whole. Whoever writes rows asks which are [`unwritten`](Engine::unwritten), and
//! [settles](Engine::settle) each that is on the disk. A value no longer than a stub stays, and has a row all the same.

use std::{
    ops::Bound::{Excluded, Unbounded},
    sync::atomic::Ordering::Relaxed,
};

use ringhold_model::{
    Generation, MembershipId, Version,
    value::{Stub, Tier},
};

use crate::{
    records::{Block, RecordLocation, STUB_BYTES},
    table::{Effect, Engine, Now, Record},
};

/// A whole record whose row is to be written.
#[derive(Clone, Debug)]
pub struct Unwritten {
    /// Where it is.
    pub location: RecordLocation,
    /// Its bytes.
    pub block: Block,
    /// Milliseconds that remain; `None`: it does not expire.
    pub ttl_ms: Option<u64>,
    /// Names the row: this run of the node, and a number that it gives out once.
    pub row: Version,
    /// Generation of the record.
    pub generation: Generation,
    /// This node's membership in its range.
    pub since: MembershipId,
    /// It is in two tiers.
    pub in_tiers: bool,
    /// Its backend does not have it yet.
    pub is_dirty: bool,
}

impl Engine {
    /// Locations after this one with records that may have no row yet, at most `max`, ascending.
    pub fn unwritten_locations(&self, after: Option<RecordLocation>, max: usize) -> Vec<RecordLocation> {
        let unwritten = self.shared.local.unwritten.lock();
        unwritten.range((after.map_or(Unbounded, Excluded), Unbounded)).take(max).copied().collect()
    }

    /// Whether this is such a location.
    pub fn is_unwritten(&self, location: RecordLocation) -> bool {
        self.shared.local.is_unwritten(location)
    }

    /// How many locations that are.
    pub fn unwritten_count(&self) -> usize {
        self.shared.local.unwritten.lock().len()
    }

    /// The records at a location that have no row yet. They count as written from now on: [`Engine::postpone`] takes that back. One whose
    /// row would overwrite what readers are still shown, because it is not committed, is left for later.
    pub fn unwritten(&self, location: RecordLocation, now: Now) -> Vec<Unwritten> {
        let local = &self.shared.local;
        if !local.unwritten.lock().remove(&location) {
            return Vec::new();
        }
        let view = self.view.load();
        let Some(info) = view.space(location.namespace, location.backend) else { return Vec::new() };
        let shard = self.shard_of(location.hash).lock();
        let part = &shard.parts[shard.part_index(&self.shared, location.hash)];
        let since = part.range.member().map_or(MembershipId(0), |member| member.membership);
        let generation = shard.generation(info);
        let mut found = Vec::new();
        for slot in shard.at_hash(info.number, location.hash).map(|at| shard.slots.get(at)) {
            let block = slot.bytes();
            let named = block.stub();
            let has_row = local.has_row_of(location.backend, block);
            if !has_row || block.absent().is_some() || !shard.is_live(slot, now.mono_ms) {
                continue;
            }
            let shows_row = |effect: &Effect| {
                let has_row = |record: &Record| record.block.absent().is_some();
                effect.is_about(location.namespace, location.backend, block.key_bytes())
                    && effect.before.as_ref().is_some_and(has_row)
            };
            if !block.is_dirty() && part.range.uncommitted(location.hash, shows_row).is_some() {
                local.add_unwritten(location);
                continue;
            }
            let Ok(block) = self.opened(info.key(), block) else {
                local.add_unwritten(location);
                continue;
            };
            // Records in two tiers name the same row on all nodes.
            let row = named.map_or_else(|| local.next_row(), |stub| stub.stamp);
            if named.is_some() {
                // The value of a record in two tiers may not leave memory before its row is there.
                local.add_unwritten(location);
            }
            let (ttl_ms, in_tiers, is_dirty) = (slot.ttl_ms(now.mono_ms), named.is_some(), slot.bytes().is_dirty());
            found.push(Unwritten { location, block, ttl_ms, row, generation, since, in_tiers, is_dirty });
        }
        found
    }

    /// The row of a record could not be written: it is unwritten again.
    pub fn postpone(&self, location: RecordLocation) {
        self.shared.local.add_unwritten(location);
    }

    /// The row of a record is on the disk: a stub that names it takes the value's place. False: the record is there no more, and
    /// nobody names the row.
    pub fn settle(&self, written: &Unwritten) -> bool {
        let Unwritten { location, block, row, .. } = written;
        if let Some(is_there) = self.settle_in_tiers(written) {
            return is_there;
        }
        let size = block.value().len();
        let stub = Stub { stamp: *row, size: size as u64, tier: Tier::Backend };
        self.reform(*location, block, |there| match there.absent() {
            None if size > STUB_BYTES => Some(there.with(stub.into(), &[])),
            _ => None,
        })
    }

    /// The same of a record in two tiers; `None`: it is none. Memory lets go of the value until somebody reads it.
    fn settle_in_tiers(&self, written: &Unwritten) -> Option<bool> {
        let (location, block) = (written.location, &written.block);
        if !self.shared.has_tiers.load(Relaxed) {
            return None;
        }
        let Some((mut shard, at)) = self.find(location, block.key_bytes()) else { return Some(false) };
        let slot = shard.slots.get(at);
        if written.is_dirty && !slot.bytes().is_dirty() {
            return Some(false);
        }
        if !slot.bytes().is_in_tiers() {
            return (!self.shared.local.has(location.backend)).then_some(false);
        }
        let is_it = slot.bytes().version() == block.version();
        if is_it {
            self.shared.local.unwritten.lock().remove(&location);
        }
        if is_it && slot.bytes().is_passing() && !shard.is_stale(slot) {
            let uncached = slot.bytes().without_value();
            let former = shard.exchange(&self.shared, at, uncached);
            drop(shard);
            drop(former);
        }
        Some(is_it)
    }

    /// The record of a key, if its value is on the disk; committed or not.
    pub fn settled(&self, location: RecordLocation, key: &str) -> Option<Block> {
        let (shard, at) = self.find(location, key.as_bytes())?;
        let slot = shard.slots.get(at);
        shard.local_stub(&self.shared, slot).map(|_| slot.bytes().clone())
    }

    /// Gives a record its value back, which an operation needs. It is unwritten again.
    pub fn unsettle(&self, location: RecordLocation, whole: &Block, now: Now) {
        if whole.is_in_tiers() {
            return self.cache_value(location, whole, now);
        }
        if self.reform(location, whole, |there| there.absent().map(|_| whole.clone())) {
            self.postpone(location);
        }
    }

    /// Changes the form of a record, if it is still this version of it. Says whether it is.
    fn reform(&self, location: RecordLocation, block: &Block, form: impl FnOnce(&Block) -> Option<Block>) -> bool {
        let Some((mut shard, at)) = self.find(location, block.key_bytes()) else { return false };
        let slot = shard.slots.get_mut(at);
        if slot.bytes().version() != block.version() {
            return false;
        }
        let former = form(slot.bytes()).and_then(|new| slot.block.replace(new));
        drop(shard);
        drop(former);
        true
    }

    /// True when a row of this node's disk is, or may be, that of a record.
    pub fn names_row(&self, location: RecordLocation, key: &str, row: Version) -> bool {
        self.find(location, key.as_bytes()).is_some_and(|(shard, at)| {
            match shard.slots.get(at).bytes().stub() {
                Some(stub) => stub.stamp == row,
                // It may have one that is not settled yet.
                None => self.shared.local.has(location.backend),
            }
        })
    }
}
