//! A per-thread cache of the allocations of overwritten records, for reuse by the next writes of the same size class.
//!
//! The allocator's next free block is usually cold, and the allocator reads it before returning it, which would cost a
//! cache miss in every write. Blocks of deleted records are not cached, so that their pages can empty and be reused for
//! other sizes or returned to the system.

use std::cell::RefCell;

use super::{
    allocation::{Allocation, REUSABLE_BYTES_MAX, length_of, room_for},
    head::{HAS_DICTIONARY, StoredHead},
    prefetch::prefetch_lines,
};

/// The maximum number of bytes that one thread caches.
const BYTES_MAX: usize = 256 << 10;
/// All size classes are multiples of this.
const STEP: usize = 16;
/// The maximum number of cache lines to prefetch per block. The hardware prefetcher continues from there.
const LINES_MAX: usize = 8;

#[derive(Default)]
struct Spares {
    /// One stack per size class, up to the largest class seen so far.
    stacks: Vec<Vec<Allocation>>,
    bytes: usize,
}

thread_local! {
    static SPARES: RefCell<Spares> = const { RefCell::new(Spares { stacks: Vec::new(), bytes: 0 }) };
}

/// Frees this thread's cached allocations. Threads that write should call it about once per second, because each cached
/// block keeps a whole allocator page from being returned to the system.
pub fn free_spare_blocks() {
    SPARES.take();
}

/// Returns an allocation with this content, reusing a cached one if possible.
#[inline]
pub(super) fn filled<const N: usize>(head: StoredHead, parts: [&[u8]; N]) -> Allocation {
    let Some(mut memory) = take(room_for(length_of(parts))) else { return Allocation::new(head, parts) };
    memory.refill(head, parts);
    memory
}

fn take(room: usize) -> Option<Allocation> {
    SPARES.with_borrow_mut(|spares| spares.take(room))
}

/// Keeps an allocation for reuse, unless it is still shared or is large. For a large one, reuse would save little
/// compared with the cost of copying the value. One with a dictionary is freed too, which releases that dictionary.
pub(super) fn keep(mut memory: Allocation) {
    let is_reusable = |head: &mut StoredHead| matches!(head, StoredHead::Value { .. }) && !head.has(HAS_DICTIONARY);
    if memory.head_mut().is_some_and(is_reusable) && memory.room() <= REUSABLE_BYTES_MAX {
        SPARES.with_borrow_mut(|spares| spares.put(memory));
    }
}

impl Spares {
    fn take(&mut self, room: usize) -> Option<Allocation> {
        let stack = self.stacks.get_mut(room.div_ceil(STEP))?;
        let memory = stack.pop()?;
        self.bytes -= room;
        stack.last().into_iter().for_each(|next| prefetch(next, room));
        Some(memory)
    }

    fn put(&mut self, memory: Allocation) {
        let room = memory.room();
        if self.bytes + room > BYTES_MAX {
            if self.stacks.get(room / STEP).is_some_and(|stack| stack.len() * room > BYTES_MAX / 2) {
                // The cache is full, mostly of blocks of this size, so free only this block and keep the others. They
                // will be needed: overwritten blocks arrive in bursts, when replicas acknowledge a batch of writes, and
                // the next batch of writes takes as many again.
                return;
            }
            // The cache is full, mostly of sizes that are no longer written, so empty it.
            self.stacks.iter_mut().for_each(Vec::clear);
            self.bytes = 0;
        }
        if self.stacks.len() <= room / STEP {
            self.stacks.resize_with(room / STEP + 1, Vec::new);
        }
        let stack = &mut self.stacks[room / STEP];
        if stack.is_empty() {
            prefetch(&memory, room);
        }
        stack.push(memory);
        self.bytes += room;
    }
}

fn prefetch(memory: &Allocation, room: usize) {
    prefetch_lines(memory.address(), LINES_MAX.min(room.div_ceil(64)));
}

/// Returns the bytes that this thread caches. For tests.
pub fn kept_bytes() -> usize {
    SPARES.with_borrow(|spares| {
        assert_eq!(spares.bytes, spares.stacks.iter().flatten().map(Allocation::room).sum::<usize>());
        spares.bytes
    })
}

#[cfg(test)]
mod tests {
    use ringhold_model::{value::Kind, wire::NewRecord};

    use super::{super::Block, *};

    fn block(key: &str, value: &[u8]) -> Block {
        Block::build(key, &NewRecord::new(value, Kind::String), key.len() as u64).unwrap()
    }

    #[test]
    fn the_next_record_of_the_same_class_has_the_memory_and_nothing_else_of_the_old_one() {
        let old = block("a", &[b'1'; 223]);
        let address = old.address();
        old.recycle();
        let _larger = block("a", &[b'2'; 224]);
        assert_eq!(kept_bytes(), 256);
        let new = block("bcd", &[b'3'; 198]);
        assert_eq!((new.address(), kept_bytes()), (address, 0));
        assert_eq!((new.key(), new.value(), new.created_at_ms()), ("bcd", &[b'3'; 198][..], 3));
    }

    #[test]
    fn a_record_that_somebody_still_reads_stays_as_it_is() {
        let old = block("a", b"1");
        old.clone().recycle();
        assert_eq!((block("b", b"2").value(), old.key(), old.value()), (&b"2"[..], "a", &b"1"[..]));
    }

    #[test]
    fn records_of_any_length_follow_each_other() {
        for length in (1..REUSABLE_BYTES_MAX + 100).chain((1..REUSABLE_BYTES_MAX + 100).rev()) {
            let value = vec![length as u8; length];
            let new = block("a", &value);
            assert_eq!(new.value(), value);
            new.recycle();
        }
    }

    #[test]
    fn a_burst_of_one_size_leaves_all_that_fits_until_another_size_comes() {
        let burst: Vec<_> = (0..BYTES_MAX / 256 + 10).map(|_| block("a", &[b'1'; 215])).collect();
        burst.into_iter().for_each(Block::recycle);
        assert_eq!(kept_bytes(), BYTES_MAX);
        block("a", &[b'1'; 87]).recycle();
        assert_eq!(kept_bytes(), 128);
    }

    #[test]
    fn what_is_kept_is_bounded_and_given_back() {
        block("a", &[b'1'; REUSABLE_BYTES_MAX]).recycle();
        assert_eq!(kept_bytes(), 0);
        let blocks: Vec<_> = (1..2_000).map(|length| block("a", &vec![b'1'; length])).collect();
        for block in blocks {
            block.recycle();
            assert!((1..=BYTES_MAX).contains(&kept_bytes()));
        }
        free_spare_blocks();
        assert_eq!(kept_bytes(), 0);
    }
}
