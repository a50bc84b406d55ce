//! Compresses the values that a node already holds with a space's new dictionary.
//!
//! Each node does this on its own, and replicates nothing, because a record keeps its version and its content (rule D2).
//! Values are compressed outside the shard's lock, and a record that has changed meanwhile is left alone.

use super::sample::{is_suitable, plain_value};
use crate::{
    records::{Block, Margin},
    seal::Compressor,
    table::{Engine, Now, Shard, SpaceInfo},
};

/// The most acquisitions of a shard's lock for reading records, in one step.
const READS_PER_STEP: usize = 64;
/// A step ends once it has compressed this many bytes, which takes about 20 ms.
const BYTES_PER_STEP: usize = 2 << 20;

/// Makes the passes over one space's records.
pub(super) struct Recompressor<'a> {
    pub(super) engine: &'a Engine,
    pub(super) info: &'a SpaceInfo,
}

impl Recompressor<'_> {
    /// Returns the hash that the pass has reached.
    pub(super) fn position(&self) -> Option<u64> {
        self.info.sealing.dictionary.as_ref()?.schedule.pass().from
    }

    pub(super) fn is_due(&self, now: Now) -> bool {
        let Some(current) = &self.info.sealing.dictionary else { return false };
        current.schedule.pass().is_due(current.label().map(|label| label.id), now.mono_ms)
    }

    /// Does one step of the pass, which it starts if necessary.
    pub(super) fn step(&self, now: Now) {
        let Some(current) = &self.info.sealing.dictionary else { return };
        let (compressor, mut pass) = (current.compressor.load_full(), current.schedule.pass());
        let id = compressor.as_ref().map(|compressor| compressor.dictionary.label.id);
        pass.start_or_resume(id);
        let mut bytes = 0;
        for _ in 0..READS_PER_STEP {
            let Some(from) = pass.from.filter(|_| bytes < BYTES_PER_STEP) else { break };
            let mut found = Vec::new();
            pass.from = {
                let shard = self.engine.shard_of(from).lock();
                let next = shard.read_some(&self.engine.shared, self.info, from, |hash, block| {
                    if block.dictionary().map(|dictionary| dictionary.label.id) != id && is_suitable(block) {
                        found.push((hash, block.clone()));
                    }
                });
                next.or_else(|| shard.last_hash(&self.engine.shared).checked_add(1))
            };
            let mut changes = Vec::new();
            for (hash, old) in found {
                let Some(plain) = plain_value(self.engine, self.info, &old) else { continue };
                bytes += plain.len();
                changes.extend(self.better_form((&old, &plain), compressor.as_deref()).map(|new| Change {
                    hash,
                    old,
                    new,
                    plain_bytes: plain.len(),
                }));
            }
            let mut shard = self.engine.shard_of(from).lock();
            changes.iter().for_each(|change| pass.needs_repeat |= self.apply_change(&mut shard, change));
        }
        if pass.from.is_none() && (pass.needs_repeat || self.has_cleared_dictionary()) {
            pass.schedule_repeat(now.mono_ms);
        }
        current.schedule.save_pass(pass);
    }

    /// Returns whether a dictionary from before the space's last clear is still in use. A write that raced the clear can
    /// have stored a value with it.
    fn has_cleared_dictionary(&self) -> bool {
        self.engine
            .shared
            .dictionaries
            .of(self.info.namespace)
            .iter()
            .any(|dictionary| dictionary.label.generation < self.info.generation)
    }

    /// Returns the form that should replace a record: a smaller one, one that releases an older dictionary at no cost, or
    /// any that releases a dictionary from before a clear.
    fn better_form(&self, (old, plain): (&Block, &[u8]), compressor: Option<&Compressor>) -> Option<Block> {
        let new = compressor.and_then(|compressor| old.compressed(plain, compressor));
        let charge = self.engine.shared.charge;
        match old.dictionary() {
            Some(dictionary) if dictionary.label.generation < self.info.generation => {
                new.or_else(|| Some(old.with_value(plain)))
            }
            Some(_) => new.filter(|new| charge(new) <= charge(old)),
            None => new.filter(|new| charge(new) < charge(old)),
        }
    }

    /// Exchanges a record's block, and returns whether it did. A held key is skipped, because its transaction has reserved
    /// room by the present charge.
    fn apply_change(&self, shard: &mut Shard, Change { hash, old, new, plain_bytes }: &Change) -> bool {
        let shared = &self.engine.shared;
        let is_unchanged = |at: &u32| shard.slots.get(*at).block().address() == old.address();
        let Some(at) = shard.find_current(self.info.number, *hash, old.key_bytes()).filter(is_unchanged) else {
            return false;
        };
        let Some(space) = shard.space_at(self.info.number) else { return false };
        let growth = (shared.charge)(new).saturating_sub((shared.charge)(old));
        if shard.holds.has(*hash)
            || !shard.is_settled(shared, *hash)
            || (growth > 0 && self.engine.reserve(space.pool_of(shard.slots.get(at)), 0, growth, Margin::None).is_err())
        {
            return false;
        }
        if old.dictionary().is_none() && shard.parts[shard.part_index(shared, *hash)].range.is_primary() {
            self.info.sealing.note(*plain_bytes, new.value().len());
        }
        shard.recompress(shared, at, new.clone());
        true
    }
}

/// A record with the form that is to replace it. Holding `old` keeps its address from being reused.
struct Change {
    hash: u64,
    old: Block,
    new: Block,
    plain_bytes: usize,
}
