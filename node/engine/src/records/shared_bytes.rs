//! The bytes of a large record, which its later versions share if they change only the TTL or append to the value.
//!
//! Each version sees a prefix of one buffer. `Bytes` cannot do this, because it cannot grow while it is shared.

#![expect(unsafe_code, reason = "a buffer grows at its end while other threads read its start")]

use std::{
    cell::UnsafeCell,
    fmt,
    mem::MaybeUninit,
    ptr, slice,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// The first `length` bytes of a buffer.
///
/// Invariant: they are initialised, and never change.
#[derive(Clone)]
pub(super) struct SharedBytes {
    buffer: Arc<Buffer>,
    length: usize,
}

struct Buffer {
    /// The length of the longest prefix. Only the caller that raises it writes the bytes in between.
    claimed: AtomicUsize,
    room: Box<[MaybeUninit<UnsafeCell<u8>>]>,
}

// SAFETY: each byte is written once, by the caller that has claimed it, before any prefix with that byte exists.
unsafe impl Sync for Buffer {}

impl SharedBytes {
    /// Copies the parts into a new buffer of `capacity` bytes.
    ///
    /// # Panics
    /// If they do not fit.
    pub(super) fn new(parts: &[&[u8]], capacity: usize) -> Self {
        let buffer = Arc::new(Buffer { claimed: AtomicUsize::new(0), room: Box::new_uninit_slice(capacity) });
        parts.iter().try_fold(Self { buffer, length: 0 }, |bytes, part| bytes.appended(part)).expect("the parts fit")
    }

    /// Returns these bytes followed by `more`. Returns `None` if the buffer is full, or has been continued from here already.
    pub(super) fn appended(&self, more: &[u8]) -> Option<Self> {
        let length = self.length.checked_add(more.len())?;
        let room = self.buffer.room.get(self.length..length)?;
        self.buffer.claimed.compare_exchange(self.length, length, Relaxed, Relaxed).ok()?;
        // SAFETY: only this call has claimed `room`, which consists of cells and is as long as `more`. No prefix includes
        // it yet, so it cannot overlap `more`.
        unsafe { ptr::copy_nonoverlapping(more.as_ptr(), UnsafeCell::raw_get(room.as_ptr().cast()), more.len()) };
        Some(Self { buffer: self.buffer.clone(), length })
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        // SAFETY: by the type's invariant, these bytes are initialised and never change.
        unsafe { slice::from_raw_parts(self.buffer.room.as_ptr().cast(), self.length) }
    }
}

impl fmt::Debug for SharedBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedBytes").field("length", &self.length).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appending_leaves_earlier_prefixes_unchanged_until_the_buffer_is_full() {
        let first = SharedBytes::new(&[b"ab", b"c"], 6);
        let second = first.appended(b"de").unwrap();
        assert_eq!((first.as_slice(), second.as_slice()), (&b"abc"[..], &b"abcde"[..]));
        assert!(second.appended(b"fg").is_none());
        assert_eq!(second.appended(b"f").unwrap().as_slice(), b"abcdef");
    }

    #[test]
    fn only_one_of_several_threads_continues_a_prefix() {
        let start = &SharedBytes::new(&[b"a"], 100);
        let continued: Vec<_> = std::thread::scope(|scope| {
            let threads = [1, 2, 3, 4].map(|byte| scope.spawn(move || start.appended(&[byte; 9]).zip(Some(byte))));
            threads.into_iter().filter_map(|thread| thread.join().unwrap()).collect()
        });
        let [(bytes, byte)] = &continued[..] else { panic!("{continued:?}") };
        assert_eq!(bytes.as_slice()[1..], [*byte; 9]);
    }
}
