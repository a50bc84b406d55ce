//! Samples a space's stored values.

use crate::{
    records::Block,
    seal::{DICTIONARY_VALUE_BYTES, key_fingerprint, plain_bytes},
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
    /// Samples a space evenly from all shards. Hashes are random, so the lowest of each shard are a fair sample.
    pub(super) fn take(engine: &Engine, info: &SpaceInfo) -> Self {
        let mut sample = Self::default();
        let mut cursors = Vec::new();
        for shard in &engine.shards {
            let shard = shard.lock();
            sample.records += shard.space_at(info.number).map_or(0, |space| space.tally.items);
            cursors.push(Some(shard.first_hash(&engine.shared)));
        }
        for at in (0..cursors.len()).cycle().take(BUCKETS_MAX / BUCKETS_PER_LOCK) {
            let Some(from) = cursors[at].filter(|_| sample.suitable.len() < VALUES_MAX) else { continue };
            cursors[at] = engine.shards[at].lock().read_some(&engine.shared, info, from, |_, block| {
                sample.read += 1;
                match is_suitable(block) {
                    true => sample.suitable.push(block.clone()),
                    false => sample.other_bytes += (engine.shared.charge)(block),
                }
            });
        }
        sample.is_partial = cursors.iter().any(Option::is_some);
        sample
    }

    /// Estimates the number of suitable values among all the space's records on this node.
    pub(super) fn suitable_in_space(&self) -> u64 {
        let found = self.suitable.len() as u64;
        if self.is_partial { found * self.records / self.read.max(1) } else { found }
    }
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

/// Returns the original bytes of a suitable record's value, or `None` if they are damaged.
pub(super) fn plain_value(engine: &Engine, info: &SpaceInfo, block: &Block) -> Option<Vec<u8>> {
    if block.is_sealed() { engine.unsealed(info.key(), block).ok() } else { Some(block.value().to_vec()) }
}
