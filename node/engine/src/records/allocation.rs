//! The memory of a block: a count of its owners, its head and its bytes behind one thin pointer.
//!
//! Libraries have that, but not that the length may change. A short block here has all the room of its size class, which the allocator
//! would give it anyway, so that its memory can take any other record of that class.

#![expect(unsafe_code, reason = "there is no safe word for a thin pointer to bytes of any length")]

use std::{
    alloc::{Layout, alloc, dealloc, handle_alloc_error},
    fmt,
    ptr::{self, NonNull},
    slice,
    sync::atomic::{
        AtomicUsize,
        Ordering::{Acquire, Relaxed, Release},
        fence,
    },
};

use ringhold_model::structure::size_class;

use super::head::Kept;

/// Bytes of a block besides key, metadata, tags and value.
pub(crate) const BLOCK_HEAD_BYTES: usize = size_of::<Start>();
/// Largest one that has all the room of its class.
pub(super) const ROOMY_BYTES_MAX: usize = 4 << 10;

/// What lies before the bytes.
#[repr(C)]
struct Start {
    owners: AtomicUsize,
    length: usize,
    head: Kept,
}

/// A reference-counted allocation behind a thin pointer.
///
/// Invariant: it points to a `Start` and `length` bytes after it, in memory of `layout(length)`; they change only while
/// there is one owner.
pub(super) struct Allocation(NonNull<Start>);

// SAFETY: as for an `Arc` of a head and bytes, which threads may share and send.
unsafe impl Send for Allocation where Kept: Send + Sync {}
// SAFETY: as above.
unsafe impl Sync for Allocation where Kept: Send + Sync {}

/// The room that a block has with so many bytes after its head.
pub(super) fn room_for(length: usize) -> usize {
    let bytes = BLOCK_HEAD_BYTES.saturating_add(length);
    if bytes <= ROOMY_BYTES_MAX { size_class(bytes as u64) as usize } else { bytes }
}

fn layout(length: usize) -> Layout {
    Layout::from_size_align(room_for(length), align_of::<Start>()).expect("the bytes are those of a slice")
}

/// Of all parts together.
#[inline(always)]
pub(super) fn length_of<const N: usize>(parts: [&[u8]; N]) -> usize {
    let mut length = 0_usize;
    for part in parts {
        length = length.checked_add(part.len()).expect("they are in memory");
    }
    length
}

/// Copies parts behind a start.
///
/// # Safety
/// There is room for all of them, which nobody else uses.
#[inline(always)]
unsafe fn put<const N: usize>(start: NonNull<Start>, parts: [&[u8]; N]) {
    // SAFETY: as the caller says.
    unsafe {
        let mut to = start.add(1).cast::<u8>().as_ptr();
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            ptr::copy_nonoverlapping(part.as_ptr(), to, part.len());
            to = to.add(part.len());
        }
    }
}

impl Allocation {
    /// Its bytes are the parts, one after the other.
    #[inline]
    pub(super) fn new<const N: usize>(head: Kept, parts: [&[u8]; N]) -> Self {
        let length = length_of(parts);
        let layout = layout(length);
        // SAFETY: the layout is not empty; it has room for the start and the parts, and nobody else knows the memory.
        unsafe {
            let Some(start) = NonNull::new(alloc(layout).cast::<Start>()) else { handle_alloc_error(layout) };
            start.write(Start { owners: AtomicUsize::new(1), length, head });
            put(start, parts);
            Self(start)
        }
    }

    /// Puts another record into its place.
    ///
    /// # Panics
    /// When it has other owners, or the record needs other room.
    #[inline]
    pub(super) fn refill<const N: usize>(&mut self, head: Kept, parts: [&[u8]; N]) {
        let length = length_of(parts);
        assert!(room_for(length) == self.room(), "its layout stays");
        *self.head_mut().expect("it has one owner") = head;
        // SAFETY: the one owner is borrowed, so the parts lie elsewhere; the layout for them is the one that it has.
        unsafe {
            (*self.0.as_ptr()).length = length;
            put(self.0, parts);
        }
    }

    #[inline]
    pub(super) fn head(&self) -> &Kept {
        &self.start().head
    }

    /// `None`: it has other owners.
    pub(super) fn head_mut(&mut self) -> Option<&mut Kept> {
        // SAFETY: the one owner is borrowed, and all that former ones did came before the load.
        (self.start().owners.load(Acquire) == 1).then(|| unsafe { &mut (*self.0.as_ptr()).head })
    }

    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        // SAFETY: by the invariant.
        unsafe { slice::from_raw_parts(self.0.add(1).cast().as_ptr(), self.start().length) }
    }

    /// Bytes that it takes.
    pub(super) fn room(&self) -> usize {
        room_for(self.start().length)
    }

    /// Where it lies; nothing is read for that.
    pub(super) fn address(&self) -> *const u8 {
        self.0.as_ptr().cast()
    }

    #[inline]
    fn start(&self) -> &Start {
        // SAFETY: by the invariant.
        unsafe { self.0.as_ref() }
    }

    #[inline(never)]
    fn free(&mut self) {
        fence(Acquire);
        let layout = layout(self.start().length);
        // SAFETY: the last owner is being dropped, and all that the others did came before the fence.
        unsafe {
            self.0.drop_in_place();
            dealloc(self.0.cast().as_ptr(), layout);
        }
    }
}

impl Clone for Allocation {
    #[inline]
    fn clone(&self) -> Self {
        // Only owners that were leaked without end could bring the count round to zero.
        if self.start().owners.fetch_add(1, Relaxed) > isize::MAX as usize {
            std::process::abort();
        }
        Self(self.0)
    }
}

impl Drop for Allocation {
    #[inline]
    fn drop(&mut self) {
        if self.start().owners.fetch_sub(1, Release) == 1 {
            self.free();
        }
    }
}

impl fmt::Debug for Allocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Allocation").field(self.head()).field(&self.bytes()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::{super::head::Head, *};

    fn head(word: u64) -> Kept {
        Head([0, word, 0]).into()
    }

    #[test]
    fn it_has_room_for_its_bytes_and_costs_no_more_than_they_would() {
        for length in 0..3 * ROOMY_BYTES_MAX {
            let (needed, room) = ((BLOCK_HEAD_BYTES + length) as u64, room_for(length) as u64);
            assert!(room >= needed && size_class(room) == size_class(needed), "{length}");
        }
    }

    #[test]
    fn it_takes_every_record_of_its_class() {
        let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(ROOMY_BYTES_MAX + 100).collect();
        let mut memory = Allocation::new(head(0), []);
        for length in 0..bytes.len() {
            let record = &bytes[bytes.len() - length..];
            let parts = [&record[..length / 3], &[], &record[length / 3..]];
            match memory.room() == room_for(length) {
                true => memory.refill(head(length as u64), parts),
                false => memory = Allocation::new(head(length as u64), parts),
            }
            assert_eq!((memory.head().read(|head| head.0[1]), memory.bytes()), (length as u64, record));
        }
    }

    #[test]
    #[should_panic(expected = "its layout stays")]
    fn it_takes_none_of_another_class() {
        Allocation::new(head(0), [&[1; 216]]).refill(head(1), [&[2; 200], &[2; 17]]);
    }

    #[test]
    fn it_changes_only_when_all_other_owners_are_gone() {
        let mut memory = Allocation::new(head(1), [b"bytes"]);
        let others = vec![memory.clone(); 4];
        assert!(memory.head_mut().is_none());
        std::thread::scope(|scope| {
            for other in others {
                scope.spawn(move || (0..1_000).for_each(|_| assert_eq!(other.clone().bytes(), b"bytes")));
            }
        });
        assert!(memory.head_mut().is_some());
    }
}
