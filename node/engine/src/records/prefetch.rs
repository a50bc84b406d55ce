//! CPU cache prefetching. Prefetches are only hints and never affect results.

#![cfg_attr(target_arch = "x86_64", expect(unsafe_code, reason = "there is no safe word for a prefetch"))]

use std::collections::VecDeque;

/// Prefetches the memory after a queue's last element, where the next push usually writes. Otherwise that write could
/// miss the CPU cache, and the next atomic operation would have to wait for it.
pub(crate) fn prefetch_end<T>(queue: &VecDeque<T>) {
    let (first, second) = queue.as_slices();
    let end = if second.is_empty() { first } else { second }.as_ptr_range().end;
    prefetch_lines(end.cast(), size_of::<T>().div_ceil(64) + 1);
}

/// Prefetches all cache lines of a value.
pub(crate) fn prefetch<T>(value: &T) {
    let first = std::ptr::from_ref(value).cast::<u8>();
    prefetch_lines(first, size_of::<T>().div_ceil(64));
    prefetch_line(first.wrapping_add(size_of::<T>() - 1));
}

/// Prefetches `count` cache lines, starting at `first`.
pub(crate) fn prefetch_lines(first: *const u8, count: usize) {
    (0..count).for_each(|line| prefetch_line(first.wrapping_add(64 * line)));
}

#[inline(always)]
pub(crate) fn prefetch_line<T>(at: *const T) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch has no visible effect and never faults, whatever the address.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(at.cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = at;
}
