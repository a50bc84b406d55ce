//! The memory of a block: a reference count, the header and the bytes, behind one thin pointer.
//!
//! Library types such as `ThinArc` cannot change their length. Here a small block owns its whole size class, which the
//! allocator would give it anyway, so its memory can be reused for any other record of that class.

#![expect(unsafe_code, reason = "there is no safe word for a thin pointer to bytes of any length")]

use std::{
    alloc::{Layout, alloc, dealloc, handle_alloc_error},
    fmt,
    ptr::{self, NonNull},
    slice,
    sync::{
        Arc,
        atomic::{
            AtomicU32,
            Ordering::{Acquire, Relaxed, Release},
            fence,
        },
    },
};

use ringhold_model::structure::size_class;

use super::head::{HAS_DICTIONARY, Outside, StoredHead};
use crate::seal::{Dictionary, REFERENCE_BYTES};

/// The size of a block's fixed overhead: everything except the key, metadata, tags and value.
pub(crate) const BLOCK_HEAD_BYTES: usize = size_of::<Prefix>();
/// The largest allocation that is rounded up to its size class and can therefore be reused.
pub(super) const REUSABLE_BYTES_MAX: usize = 4 << 10;

/// The fixed-size prefix of an allocation, which the bytes follow.
#[repr(C)]
struct Prefix {
    owners: AtomicU32,
    length: u32,
    head: StoredHead,
}

/// A reference-counted allocation behind a thin pointer.
///
/// Invariant: it points to a `Prefix` followed by `length` initialised bytes, allocated with `layout(length)`. They are
/// modified only while there is a single owner. If the head has `HAS_DICTIONARY`, the last bytes are the address from
/// an `Arc::into_raw`, whose reference the allocation owns.
pub(super) struct Allocation(NonNull<Prefix>);

// SAFETY: this is equivalent to an `Arc` of a header and bytes, which may be sent between threads.
unsafe impl Send for Allocation where (StoredHead, Dictionary): Send + Sync {}
// SAFETY: shared access is read-only apart from the atomic reference count, as with an `Arc`.
unsafe impl Sync for Allocation where (StoredHead, Dictionary): Send + Sync {}

/// Returns the allocation size for a block with `length` bytes after its header.
pub(super) fn room_for(length: usize) -> usize {
    let bytes = BLOCK_HEAD_BYTES.saturating_add(length);
    if bytes <= REUSABLE_BYTES_MAX { size_class(bytes as u64) as usize } else { bytes }
}

fn layout(length: usize) -> Layout {
    Layout::from_size_align(room_for(length), align_of::<Prefix>()).expect("the bytes are those of a slice")
}

/// Converts a length to the form in which the prefix stores it.
#[inline(always)]
fn stored(length: usize) -> u32 {
    u32::try_from(length).expect("the limits on values and structures are far below 4 GiB")
}

/// Returns the total length of the parts.
#[inline(always)]
pub(super) fn length_of<const N: usize>(parts: [&[u8]; N]) -> usize {
    let mut length = 0_usize;
    for part in parts {
        length = length.checked_add(part.len()).expect("they are in memory");
    }
    length
}

/// Copies the parts, back to back, into the memory after `start`.
///
/// # Safety
/// The allocation must have room for all parts, and the caller must have exclusive access to it.
#[inline(always)]
unsafe fn put<const N: usize>(start: NonNull<Prefix>, parts: [&[u8]; N]) {
    // SAFETY: the caller guarantees enough room and exclusive access.
    unsafe {
        let mut to = start.add(1).cast::<u8>().as_ptr();
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            ptr::copy_nonoverlapping(part.as_ptr(), to, part.len());
            to = to.add(part.len());
        }
    }
}

impl Allocation {
    /// Allocates a block whose bytes are the concatenated parts.
    #[inline]
    pub(super) fn new<const N: usize>(head: StoredHead, parts: [&[u8]; N]) -> Self {
        let length = length_of(parts);
        let (layout, length) = (layout(length), stored(length));
        // SAFETY: the layout is not empty and has room for the prefix and the parts, and the new memory is not shared
        // yet.
        unsafe {
            let Some(start) = NonNull::new(alloc(layout).cast::<Prefix>()) else { handle_alloc_error(layout) };
            start.write(Prefix { owners: AtomicU32::new(1), length, head });
            put(start, parts);
            Self(start)
        }
    }

    /// Reuses the allocation for another record.
    ///
    /// # Panics
    /// If the allocation is shared, or the record needs a different size class.
    #[inline]
    pub(super) fn refill<const N: usize>(&mut self, head: StoredHead, parts: [&[u8]; N]) {
        let length = length_of(parts);
        assert!(room_for(length) == self.room(), "its layout stays");
        *self.head_mut().expect("it has one owner") = head;
        // SAFETY: the only owner is mutably borrowed, so the parts cannot overlap the allocation. The assertion above
        // shows that the layout is unchanged.
        unsafe {
            (*self.0.as_ptr()).length = stored(length);
            put(self.0, parts);
        }
    }

    /// Makes the allocation keep a dictionary alive, by overwriting its last bytes with a reference.
    ///
    /// # Panics
    /// If the allocation is shared, is too short, belongs to a structure or has a dictionary already.
    pub(super) fn attach(&mut self, dictionary: Arc<Dictionary>) {
        let at = self.length().checked_sub(REFERENCE_BYTES).expect("a compressed value has room for the reference");
        assert!(!self.head().has(HAS_DICTIONARY), "a value has one dictionary");
        let Some(StoredHead::Value { form, .. }) = self.head_mut() else { panic!("a new value has one owner") };
        *form |= (HAS_DICTIONARY >> 40) as u8;
        let address = Arc::into_raw(dictionary).expose_provenance() as u64;
        // SAFETY: the only owner is mutably borrowed, and the eight bytes from `at` on are the allocation's last.
        unsafe { self.0.add(1).cast::<u8>().add(at).cast::<u64>().write_unaligned(address) }
    }

    /// Returns the attached dictionary.
    #[inline]
    pub(super) fn dictionary(&self) -> Option<&Dictionary> {
        // SAFETY: by the type's invariant, the allocation owns a reference, which lasts as long as this borrow.
        self.attached().map(|dictionary| unsafe { &*dictionary })
    }

    /// Returns another reference to the attached dictionary.
    #[inline]
    pub(super) fn shared_dictionary(&self) -> Option<Arc<Dictionary>> {
        // SAFETY: by the type's invariant, the pointer is that of a live `Arc`, whose count is raised for the result.
        self.attached().map(|dictionary| unsafe {
            Arc::increment_strong_count(dictionary);
            Arc::from_raw(dictionary)
        })
    }

    #[inline(always)]
    fn attached(&self) -> Option<*const Dictionary> {
        let address = self.head().has(HAS_DICTIONARY).then(|| self.bytes().last_chunk())??;
        Some(ptr::with_exposed_provenance(u64::from_ne_bytes(*address) as usize))
    }

    #[inline]
    pub(super) fn head(&self) -> &StoredHead {
        &self.start().head
    }

    /// Returns the header for modification, or `None` if the allocation is shared.
    pub(super) fn head_mut(&mut self) -> Option<&mut StoredHead> {
        // SAFETY: the only owner is mutably borrowed, and the acquire load synchronises with the drops of all former
        // owners.
        (self.start().owners.load(Acquire) == 1).then(|| unsafe { &mut (*self.0.as_ptr()).head })
    }

    /// Returns the record's bytes, which follow the header unless they are shared.
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        if let Some(Outside::Bytes(shared)) = self.head().outside() {
            std::hint::cold_path();
            return shared.as_slice();
        }
        // SAFETY: by the type's invariant, `length` initialised bytes follow the prefix.
        unsafe { slice::from_raw_parts(self.0.add(1).cast().as_ptr(), self.length()) }
    }

    /// Returns the allocation's size in bytes.
    pub(super) fn room(&self) -> usize {
        room_for(self.length())
    }

    /// Returns the address without dereferencing it, for prefetching.
    pub(super) fn address(&self) -> *const u8 {
        self.0.as_ptr().cast()
    }

    #[inline]
    fn length(&self) -> usize {
        self.start().length as usize
    }

    #[inline]
    fn start(&self) -> &Prefix {
        // SAFETY: by the type's invariant, the pointer refers to a valid `Prefix`.
        unsafe { self.0.as_ref() }
    }

    #[inline(never)]
    fn free(&mut self) {
        fence(Acquire);
        let layout = layout(self.length());
        // SAFETY: the last owner is being dropped, and the fence synchronises with the drops of all other owners. By the
        // type's invariant, the allocation owns the reference to its dictionary.
        unsafe {
            drop(self.attached().map(|dictionary| Arc::from_raw(dictionary)));
            self.0.drop_in_place();
            dealloc(self.0.cast().as_ptr(), layout);
        }
    }
}

impl Clone for Allocation {
    #[inline]
    fn clone(&self) -> Self {
        // Abort before the reference count can overflow, as `Arc` does. Only leaked clones could get it this high.
        if self.start().owners.fetch_add(1, Relaxed) > u32::MAX / 2 {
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

    fn head(word: u64) -> StoredHead {
        Head([0, word, 0]).into()
    }

    #[test]
    fn it_has_room_for_its_bytes_and_costs_no_more_than_they_would() {
        for length in 0..3 * REUSABLE_BYTES_MAX {
            let (needed, room) = ((BLOCK_HEAD_BYTES + length) as u64, room_for(length) as u64);
            assert!(room >= needed && size_class(room) == size_class(needed), "{length}");
        }
    }

    #[test]
    fn it_takes_every_record_of_its_class() {
        let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(REUSABLE_BYTES_MAX + 100).collect();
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
        Allocation::new(head(0), [&[1; 224]]).refill(head(1), [&[2; 200], &[2; 25]]);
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
