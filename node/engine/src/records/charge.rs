//! What an item costs: the bytes that limits and statistics count.

pub use ringhold_model::structure::size_class;

use super::{BLOCK_HEAD_BYTES, block::Block, stub::STUB_BYTES};

/// Bytes of a slot.
pub const SLOT_BYTES: u64 = 56;
/// Bytes of index an item: one bucket of 4 bytes, at a load that is always near one.
pub const INDEX_BYTES: u64 = 4;
/// Bytes charged for each tag of an item: its place in the tag's set and its share of the tag's own entry.
pub const TAG_BYTES: u64 = 48;

/// What leads to the members of a structure.
const STRUCTURE_BYTES: u64 = 48;

/// How an item is charged.
pub type Charge = fn(&Block) -> u64;

/// The charge of an item: its block as the allocator rounds it, its slot, its share of the indexes.
pub fn full(block: &Block) -> u64 {
    if block.has_row() || block.is_tagged() || block.tree().is_some() {
        return with_parts(block);
    }
    size_class((BLOCK_HEAD_BYTES + block.own_bytes()) as u64) + SLOT_BYTES + INDEX_BYTES
}

/// The same of one with tags, members or a row.
#[inline(never)]
fn with_parts(block: &Block) -> u64 {
    let tags = block.each_tag().count() as u64;
    let bytes = (BLOCK_HEAD_BYTES + block.own_bytes()) as u64;
    // What a backend outside keeps counts as if it were here: so limits bound what is kept there, and it does not matter in which of
    // its forms a record is. Of two tiers the limits bound the one in memory.
    let elsewhere = block.absent().filter(|_| !block.is_in_tiers());
    let whole = elsewhere.map_or(0, |stub| bytes - STUB_BYTES as u64 + stub.size);
    let members = block.tree().map_or(0, |structure| size_class(STRUCTURE_BYTES) + structure.bytes());
    size_class(bytes.max(whole)) + members + SLOT_BYTES + INDEX_BYTES + tags * TAG_BYTES
}

/// What an item counts towards a limit of items: nothing where only a backend has its value, or will soon, of a record in two tiers.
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

    #[test]
    fn a_record_costs_the_same_with_its_value_and_with_a_stub_for_it() {
        for size in (STUB_BYTES..3_000).chain([1 << 20, (1 << 20) + 1]) {
            let value = vec![b' '; size];
            let new = NewRecord::new(&value, Kind::Json);
            let record = NewRecord { metadata: Some(b"{}"), tags: vec!["red"], ..new };
            let whole = Block::build("key", &record, 0).expect("it is within all bounds");
            let stub = Stub { stamp: Version { epoch: Epoch(7), seq: 8 }, size: size as u64, tier: Tier::Backend };
            assert_eq!(full(&whole), full(&whole.with(stub.into(), &[])), "{size}");
        }
    }
}
