//! Compresses the values that a node already holds with a space's new dictionary.
//!
//! Each node does this on its own, and replicates nothing, because a record keeps its version and its content (rule D2).
//! Values are compressed outside the shard's lock, and a record that has changed meanwhile is left alone.

use super::sample::is_suitable;
use crate::{
    records::{Block, Margin},
    seal::Compressor,
    table::{Engine, Now, Shard, SpaceInfo},
};

/// The most acquisitions of a shard's lock for reading records, in one step.
const READS_PER_STEP: usize = 64;
/// A step ends once it has compressed this many bytes, which takes about 20 ms.
const BYTES_PER_STEP: usize = 2 << 20;
/// A pass is repeated after this pause until it changes nothing, because writes and fills from nodes that did not have the
/// dictionary yet can land behind it. The pause doubles with each repetition.
const REPEAT_AFTER_MS: u64 = 2_000;
const DOUBLINGS_MAX: u32 = 6;

/// Returns the hash that a space's pass has reached.
pub(super) fn position(info: &SpaceInfo) -> Option<u64> {
    info.sealing.dictionary.as_ref()?.schedule.lock().pass_from
}

impl Engine {
    pub(super) fn is_pass_due(&self, info: &SpaceInfo, now: Now) -> bool {
        let Some(current) = &info.sealing.dictionary else { return false };
        let schedule = *current.schedule.lock();
        schedule.pass_from.is_some()
            || schedule.pass_with != current.label().map(|label| label.id)
            || schedule.next_pass_ms.is_some_and(|due_ms| due_ms <= now.mono_ms)
    }

    /// Does one step of a space's pass, which it starts if necessary.
    pub(super) fn continue_pass(&self, info: &SpaceInfo, now: Now) {
        let Some(current) = &info.sealing.dictionary else { return };
        let (compressor, mut schedule) = (current.compressor.load_full(), *current.schedule.lock());
        let id = compressor.as_ref().map(|compressor| compressor.dictionary.label.id);
        let is_new = std::mem::replace(&mut schedule.pass_with, id) != id;
        if is_new || schedule.pass_from.is_none() {
            (schedule.pass_from, schedule.needs_repeat, schedule.next_pass_ms) = (Some(0), is_new, None);
        }
        if is_new {
            schedule.repeats = 0;
        }
        let mut bytes = 0;
        for _ in 0..READS_PER_STEP {
            let Some(from) = schedule.pass_from.filter(|_| bytes < BYTES_PER_STEP) else { break };
            let mut found = Vec::new();
            schedule.pass_from = {
                let shard = self.shard_of(from).lock();
                let next = shard.read_some(&self.shared, info, from, |hash, block| {
                    if block.dictionary().map(|dictionary| dictionary.label.id) != id && is_suitable(block) {
                        found.push((hash, block.clone()));
                    }
                });
                next.or_else(|| shard.last_hash(&self.shared).checked_add(1))
            };
            let mut changes = Vec::new();
            for (hash, old) in found {
                let Some(plain) = self.plain_value(info, &old) else { continue };
                bytes += plain.len();
                changes.extend(self.better_form(info, (&old, &plain), compressor.as_deref()).map(|new| Change {
                    hash,
                    old,
                    new,
                    plain_bytes: plain.len(),
                }));
            }
            let mut shard = self.shard_of(from).lock();
            changes.iter().for_each(|change| schedule.needs_repeat |= self.apply_change(&mut shard, info, change));
        }
        if schedule.pass_from.is_none() && (schedule.needs_repeat || self.has_cleared_dictionary(info)) {
            schedule.next_pass_ms = Some(now.mono_ms + (REPEAT_AFTER_MS << schedule.repeats.min(DOUBLINGS_MAX)));
            schedule.repeats = schedule.repeats.saturating_add(1);
        }
        *current.schedule.lock() = schedule;
    }

    /// Returns whether a dictionary from before the space's last clear is still in use. A write that raced the clear can
    /// have stored a value with it.
    fn has_cleared_dictionary(&self, info: &SpaceInfo) -> bool {
        self.shared
            .dictionaries
            .of(info.namespace)
            .iter()
            .any(|dictionary| dictionary.label.generation < info.generation)
    }

    /// Returns the form that should replace a record: a smaller one, one that releases an older dictionary at no cost, or
    /// any that releases a dictionary from before a clear.
    fn better_form(
        &self,
        info: &SpaceInfo,
        (old, plain): (&Block, &[u8]),
        compressor: Option<&Compressor>,
    ) -> Option<Block> {
        let new = compressor.and_then(|compressor| old.compressed(plain, compressor));
        let charge = self.shared.charge;
        match old.dictionary() {
            Some(dictionary) if dictionary.label.generation < info.generation => {
                new.or_else(|| Some(old.with_value(plain)))
            }
            Some(_) => new.filter(|new| charge(new) <= charge(old)),
            None => new.filter(|new| charge(new) < charge(old)),
        }
    }

    /// Exchanges a record's block, and returns whether it did. A held key is skipped, because its transaction has reserved
    /// room by the present charge.
    fn apply_change(
        &self,
        shard: &mut Shard,
        info: &SpaceInfo,
        Change { hash, old, new, plain_bytes }: &Change,
    ) -> bool {
        let shared = &self.shared;
        let is_unchanged = |at: &u32| shard.slots.get(*at).block().address() == old.address();
        let Some(at) = shard.find_current(info.number, *hash, old.key_bytes()).filter(is_unchanged) else {
            return false;
        };
        let Some(space) = shard.space_at(info.number) else { return false };
        let growth = (shared.charge)(new).saturating_sub((shared.charge)(old));
        if shard.holds.has(*hash)
            || !shard.is_settled(shared, *hash)
            || (growth > 0 && self.reserve(space.pool_of(shard.slots.get(at)), 0, growth, Margin::None).is_err())
        {
            return false;
        }
        if old.dictionary().is_none() && shard.parts[shard.part_index(shared, *hash)].range.is_primary() {
            info.sealing.note(*plain_bytes, new.value().len());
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
