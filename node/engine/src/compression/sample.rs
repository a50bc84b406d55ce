//! Samples a space's stored values, and judges a new dictionary on those that it was not trained on.

use std::sync::Arc;

use crate::{
    records::Block,
    seal::{Compressor, DICTIONARY_VALUE_BYTES, Dictionary, key_fingerprint, plain_bytes, train},
    table::{Engine, Shard, Shared, SpaceInfo},
};

/// The number of index buckets, each with about one record, that are read per acquisition of a shard's lock.
const BUCKETS_PER_LOCK: usize = 64;
/// The most buckets that are read for one sample.
const BUCKETS_MAX: usize = 16 << 10;
/// The fewest suitable values in a sample on which a dictionary is trained.
pub(super) const VALUES_MIN: usize = 32;
/// The number of suitable values after which sampling stops.
const VALUES_MAX: usize = 2_048;
/// The most bytes of values in a sample, which bounds the time of a training.
const BYTES_MAX: usize = 5 << 18;
/// One value of this many is held out of the training.
const HELD_OUT_EVERY: usize = 5;
/// A dictionary is at most this many times smaller than the memory that its namespace may use.
const LIMIT_PER_BYTE: u64 = 64;
/// Under a lower limit, zstd's tables would take too much of the room that they gain.
const LIMIT_MIN: u64 = 1 << 20;

/// Records of one space, chosen by their hashes.
#[derive(Default)]
pub(super) struct Sample {
    /// The records whose values a dictionary can compress.
    pub(super) suitable: Vec<Block>,
    /// The charge of the other records.
    pub(super) other_bytes: u64,
    /// Whether the space is too large to be read whole.
    pub(super) is_partial: bool,
    /// The number of records that were read, and of all the space's records on this node.
    read: u64,
    records: u64,
}

impl Sample {
    /// Estimates the number of suitable values among all the space's records on this node.
    pub(super) fn suitable_in_space(&self) -> u64 {
        let found = self.suitable.len() as u64;
        if self.is_partial { found * self.records / self.read.max(1) } else { found }
    }
}

/// A new dictionary, with its results on the values that were held out.
pub(super) struct Trial {
    pub(super) compressor: Compressor,
    /// The values' original size in bytes.
    pub(super) plain_bytes: u64,
    /// The values' size with the space's current dictionary or, if it has none, as they are stored.
    pub(super) before: Size,
    pub(super) after: Size,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) value_bytes: u64,
    /// The charge of the whole records.
    pub(super) charge: u64,
}

/// Returns whether a dictionary can compress a record's value. An encrypted value must never reach a dictionary.
pub(super) fn is_suitable(block: &Block) -> bool {
    let value = block.value();
    let length = match block.is_sealed() {
        true => plain_bytes(value).filter(|_| key_fingerprint(value).is_none()).unwrap_or(0) as usize,
        false => value.len(),
    };
    !block.has_row() && DICTIONARY_VALUE_BYTES.contains(&length)
}

impl Shard {
    /// Passes the hashes and blocks of a space's records in a few buckets from `from` on to `visit`, and returns the hash at
    /// which the shard continues. Retained records are left out, because they must stay as a fill has listed them.
    pub(super) fn read_some(
        &self,
        shared: &Shared,
        info: &SpaceInfo,
        from: u64,
        mut visit: impl FnMut(u64, &Block),
    ) -> Option<u64> {
        let space =
            self.space_at(info.number).filter(|space| space.generation == info.generation && !info.is_removed())?;
        let (found, next) = space.index.read_ahead(&self.slots, from, BUCKETS_PER_LOCK);
        for slot in found.into_iter().map(|at| self.slots.get(at)) {
            if !self.is_cleared(slot) && self.is_settled(shared, slot.hash) {
                visit(slot.hash, slot.block());
            }
        }
        next
    }

    pub(super) fn is_settled(&self, shared: &Shared, hash: u64) -> bool {
        let range = &self.parts[self.part_index(shared, hash)].range;
        !range.is_wiping() && !range.has_retained()
    }
}

impl Engine {
    /// Samples a space evenly from all shards. Hashes are random, so the lowest of each shard are a fair sample.
    pub(super) fn sample_values(&self, info: &SpaceInfo) -> Sample {
        let mut sample = Sample::default();
        let mut cursors = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            sample.records += shard.space_at(info.number).map_or(0, |space| space.tally.items);
            cursors.push(Some(shard.first_hash(&self.shared)));
        }
        for at in (0..cursors.len()).cycle().take(BUCKETS_MAX / BUCKETS_PER_LOCK) {
            let Some(from) = cursors[at].filter(|_| sample.suitable.len() < VALUES_MAX) else { continue };
            cursors[at] = self.shards[at].lock().read_some(&self.shared, info, from, |_, block| {
                sample.read += 1;
                match is_suitable(block) {
                    true => sample.suitable.push(block.clone()),
                    false => sample.other_bytes += (self.shared.charge)(block),
                }
            });
        }
        sample.is_partial = cursors.iter().any(Option::is_some);
        sample
    }

    /// Returns the original bytes of a suitable record's value, or `None` if they are damaged.
    pub(super) fn plain_value(&self, info: &SpaceInfo, block: &Block) -> Option<Vec<u8>> {
        if block.is_sealed() { self.unsealed(info.key(), block).ok() } else { Some(block.value().to_vec()) }
    }

    /// Trains the dictionary with this number on a sample. Returns `None` if zstd fails, or if the space's limits are too
    /// low for a dictionary.
    pub(super) fn try_dictionary(&self, info: &SpaceInfo, sample: &Sample, number: u64) -> Option<Trial> {
        let limit = self.lowest_limit(info).unwrap_or(u64::MAX);
        let (mut training, mut held_out, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (at, block) in sample.suitable.iter().enumerate().filter(|_| limit >= LIMIT_MIN) {
            let Some(plain) = (bytes < BYTES_MAX).then(|| self.plain_value(info, block)).flatten() else { continue };
            bytes += plain.len();
            if at % HELD_OUT_EVERY == 0 { held_out.push((block, plain)) } else { training.push(plain) }
        }
        let trained = train(&training, usize::try_from(limit / LIMIT_PER_BYTE).unwrap_or(usize::MAX))?;
        let compressor =
            Compressor::new(Arc::new(Dictionary::new(info.namespace, info.generation, number, &trained)?))?;
        let current = info.sealing.dictionary.as_ref().and_then(|current| current.compressor.load_full());
        let size_with = |compressor: Option<&Compressor>| {
            held_out.iter().fold(Size::default(), |sum, (block, plain)| {
                let compressed = compressor.and_then(|compressor| block.compressed(plain, compressor));
                let block = compressed.as_ref().unwrap_or(block);
                Size {
                    value_bytes: sum.value_bytes + block.value().len() as u64,
                    charge: sum.charge + (self.shared.charge)(block),
                }
            })
        };
        let (before, after) = (size_with(current.as_deref()), size_with(Some(&compressor)));
        let plain_bytes = held_out.iter().map(|(_, plain)| plain.len() as u64).sum();
        Some(Trial { compressor, plain_bytes, before, after })
    }

    /// Returns the lowest of the limits and the quota on a space's memory, in bytes.
    fn lowest_limit(&self, info: &SpaceInfo) -> Option<u64> {
        let budgets = info.pool.budget.iter().chain([&self.shared.total]);
        let quota = info.allowance.as_ref().map(|allowance| &allowance.led);
        budgets.chain(quota).map(|budget| budget.max_bytes()).filter(|max| *max > 0).min()
    }
}
