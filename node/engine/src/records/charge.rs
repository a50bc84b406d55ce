//! Memory accounting: the bytes that an item is charged against limits and in statistics.

pub use ringhold_model::structure::size_class;

use super::{BLOCK_HEAD_BYTES, block::Block, stub::stub_bytes};

/// The size of a slot with its links.
pub const SLOT_BYTES: u64 = 56;
/// The index's bytes per item: one 4-byte bucket, at a load factor that stays near one.
pub(crate) const INDEX_BYTES: u64 = 4;
/// The bytes charged for each tag of an item: its entry in the tag's set and its share of the tag's own entry.
pub(crate) const TAG_BYTES: u64 = 48;

/// The size of the boxed header that points to a structure's tree.
const STRUCTURE_BYTES: u64 = 56;

/// A function that computes an item's memory charge.
pub type Charge = fn(&Block) -> u64;

/// Returns an item's memory charge: its block as the allocator rounds it, its slot, and its share of the indexes.
pub fn full(block: &Block) -> u64 {
    if block.has_row() || block.is_tagged() || block.tree().is_some() {
        return with_parts(block);
    }
    size_class((BLOCK_HEAD_BYTES + block.own_bytes()) as u64) + SLOT_BYTES + INDEX_BYTES
}

/// The slow path of [`full`], for an item with tags, a member tree or a stub.
#[inline(never)]
fn with_parts(block: &Block) -> u64 {
    let tags = block.each_tag().count() as u64;
    let bytes = (BLOCK_HEAD_BYTES + block.own_bytes()) as u64;
    // A value that only an external backend holds is charged as if it were in memory. The limits then bound the backend
    // too, and the charge stays the same when a stub replaces the value. Write-through and write-behind items are the
    // exception: their value is charged only while it is cached.
    let elsewhere = block.absent().filter(|_| !block.is_in_tiers());
    let whole = elsewhere.map_or(0, |stub| bytes - block.stub_bytes() as u64 + stub.size);
    let members = block.tree().map_or(0, |structure| size_class(STRUCTURE_BYTES) + structure.bytes());
    size_class(bytes.max(whole)) + members + SLOT_BYTES + INDEX_BYTES + tags * TAG_BYTES
}

/// Returns the memory that an item of an external backend takes for good: its stub, or a value that is no longer than one.
/// A longer value is in memory only until its row is written.
#[cold]
pub(crate) fn of_stub(block: &Block) -> u64 {
    let bytes =
        BLOCK_HEAD_BYTES + block.own_bytes() - block.value().len().saturating_sub(stub_bytes(block.data_type()));
    size_class(bytes as u64) + SLOT_BYTES + INDEX_BYTES + block.each_tag().count() as u64 * TAG_BYTES
}

/// Returns how much a record counts towards `max_items`, which is normally 1. A write-through or write-behind item
/// counts 0 if its value is not cached, or if the value is in memory only until it has been written to disk.
#[inline]
pub fn items(block: &Block) -> u64 {
    if block.has_row() { items_with_row(block) } else { 1 }
}

#[inline(never)]
fn items_with_row(block: &Block) -> u64 {
    u64::from(!block.is_uncached() && !block.is_passing())
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        Epoch, Version,
        value::{Kind, Stub, Tier},
        wire::NewRecord,
    };

    use super::*;
    use crate::records::stub::STUB_BYTES;

    #[test]
    fn a_record_costs_the_same_with_its_value_and_with_a_stub_for_it() {
        for size in (STUB_BYTES..3_000).chain([1 << 20, (1 << 20) + 1]) {
            let value = vec![b' '; size];
            let new = NewRecord::new(&value, Kind::Json);
            let record = NewRecord { metadata: Some(b"{}"), tags: vec!["red"], ..new };
            let whole = Block::build("key", &record, 0).expect("it is within all bounds");
            let stub = Stub {
                stamp: Version { epoch: Epoch(7), seq: 8 },
                size: size as u64,
                tier: Tier::Backend,
                field_deadline_ms: 0,
            };
            assert_eq!(full(&whole), full(&whole.with(stub.into(), &[])), "{size}");
        }
    }
}
