//! The allocator of the process: mimalloc, which soon gives back what it does not need, on pages of the usual size, and whose
//! threads share what they can.

#![expect(unsafe_code, reason = "an allocator is unsafe by its interface")]

use std::{
    alloc::{GlobalAlloc, Layout},
    ffi::c_long,
    hint::black_box,
    io, thread,
    time::Duration,
};

use libmimalloc_sys as mi;

/// Milliseconds after which freed pages go back to the system.
const PURGE_DELAY: mi::mi_option_t = 15;
/// Options, which the bindings do not name, and what they are set to.
const OPTIONS: [(mi::mi_option_t, c_long); 4] = [
    // Freed pages go back to the system after a tenth of a second. At once, the buffers of each batch would come with faults; after a
    // second, as by mimalloc's own number, a cache whose sizes shift would need both the old pages and the new ones.
    (PURGE_DELAY, 100),
    // The others are about what a thread keeps to itself: of each size class a few pages, which others cannot fill. 64 threads that
    // fill a cache whose sizes shift keep 90 MiB that way, and 300 MiB by mimalloc's own numbers.
    // generic_collect: it looks for empty pages among its own after so many slow allocations (else 10,000).
    (34, 1_000),
    // page_reclaim_on_free: pages that it once filled do not come back to it when it frees a block in them.
    (35, -1),
    // page_full_retain: it keeps no full pages (else 2).
    (36, 0),
];
/// How often freed pages go back to the system when nothing else happens.
const PURGE_EVERY: Duration = Duration::from_secs(1);
/// What every block is aligned to, if it is at least as large.
const ALIGNED: usize = 16;

/// Asks for plain blocks where these are aligned enough. The bindings' own `MiMalloc` always asks for aligned ones, for which
/// mimalloc takes seven bytes more before it chooses the size class: an item of 192 bytes would cost 224.
#[derive(Debug)]
pub(crate) struct Allocator;

/// To be called before any thread is started.
pub(crate) fn prepare() {
    for (option, value) in OPTIONS {
        // SAFETY: sets a number; the option exists (a test says that it is the one that is meant).
        unsafe { mi::mi_option_set(option, value) }
    }
    use_small_pages();
}

/// For a process that holds items. mimalloc sees that the time of freed pages is over only when it frees others, so a node that is quiet
/// after a clear would keep them all. The thread ends with the process.
pub(crate) fn purge_while_quiet() -> io::Result<()> {
    let purge = || {
        // Only a thread that has allocated is listened to.
        drop(black_box(Box::new(0)));
        loop {
            thread::sleep(PURGE_EVERY);
            // SAFETY: any thread may ask for this at any time.
            unsafe { mi::mi_collect(true) }
        }
    };
    thread::Builder::new().name("purge".into()).spawn(purge).map(drop)
}

/// For a process that holds no items: what a request frees the next one needs again, and each page that comes back costs a fault.
pub(crate) fn keep_freed_pages() {
    // SAFETY: as above.
    unsafe { mi::mi_option_set(PURGE_DELAY, 1_000) }
}

/// mimalloc asks for huge pages wherever the system gives them when asked: then the first byte in each 2 MiB of its arenas takes
/// all of them, 47 MiB in an idle node that uses 4, and what is purged of one is filled up again later. By its own option that
/// could be turned off from outside only, because it is read before `main`.
fn use_small_pages() {
    #[cfg(target_os = "linux")]
    // A system that cannot do that has none either.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

const fn is_plain(size: usize, align: usize) -> bool {
    align <= ALIGNED && align <= size
}

// SAFETY: mimalloc is an allocator; blocks of at least 16 bytes are aligned to 16, of at least 8 to 8.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the size is not zero, which the caller promises.
        unsafe {
            if is_plain(layout.size(), layout.align()) {
                mi::mi_malloc(layout.size()).cast()
            } else {
                mi::mi_malloc_aligned(layout.size(), layout.align()).cast()
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe {
            if is_plain(layout.size(), layout.align()) {
                mi::mi_zalloc(layout.size()).cast()
            } else {
                mi::mi_zalloc_aligned(layout.size(), layout.align()).cast()
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: the block came from here, which the caller promises.
        unsafe { mi::mi_free(block.cast()) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: as above.
        unsafe {
            if is_plain(size, layout.align()) {
                mi::mi_realloc(block.cast(), size).cast()
            } else {
                mi::mi_realloc_aligned(block.cast(), size, layout.align()).cast()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_aligned_whatever_their_size() {
        for size in 1..600usize {
            for align in [1, 2, 4, 8, 16, 32, 64, 4096] {
                let layout = Layout::from_size_align(size, align).unwrap();
                // SAFETY: each block is freed once, with its layout.
                unsafe {
                    let block = Allocator.alloc(layout);
                    assert!(!block.is_null() && block.addr().is_multiple_of(align), "{size} to {align}");
                    let grown = Allocator.realloc(block, layout, size * 3);
                    assert!(!grown.is_null() && grown.addr().is_multiple_of(align), "{size} to {align}, grown");
                    Allocator.dealloc(grown, Layout::from_size_align(size * 3, align).unwrap());
                    let zeroed = Allocator.alloc_zeroed(layout);
                    assert!(std::slice::from_raw_parts(zeroed, size).iter().all(|byte| *byte == 0));
                    Allocator.dealloc(zeroed, layout);
                }
            }
        }
    }

    #[test]
    fn a_block_takes_what_the_engine_charges_for_it() {
        for size in (16..70_000usize).step_by(8).chain([1 << 20, (1 << 20) + 8, 3 << 20]) {
            let layout = Layout::from_size_align(size, 8).unwrap();
            // SAFETY: the block is freed once, with its layout.
            let taken = unsafe {
                let block = Allocator.alloc(layout);
                let taken = mi::mi_usable_size(block.cast());
                Allocator.dealloc(block, layout);
                taken as u64
            };
            let charged = ringhold_node::engine::charge::size_class(size as u64);
            assert_eq!(charged, taken, "{size} bytes");
        }
    }

    #[test]
    fn the_options_are_those_that_are_meant() {
        // Their neighbours are known by name or by their defaults.
        // SAFETY: reads a number.
        let default = |option| unsafe { mi::mi_option_get(option) };
        assert_eq!(mi::mi_option_use_numa_nodes, 16, "follows purge_delay");
        assert_eq!((default(32), default(33)), (0, 0), "those of guarded pages, before generic_collect");
        assert_eq!(
            (default(37), default(41), default(42)),
            (4, -1, 32),
            "page_max_candidates, and two of the next six"
        );
        assert_eq!(mi::_mi_option_last, 47);
        prepare();
        for (option, value) in OPTIONS {
            assert_eq!(default(option), value, "{option}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn freed_pages_go_back_although_nothing_else_is_freed() {
        const BYTES: usize = 256 << 20;
        let resident = || {
            let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
            pages.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * rustix::param::page_size()
        };
        prepare();
        purge_while_quiet().unwrap();
        let block = black_box(vec![1_u8; BYTES]);
        let (full, start) = (resident(), std::time::Instant::now());
        drop(block);
        while resident() > full - BYTES / 2 {
            assert!(start.elapsed() < 30 * PURGE_EVERY, "waited in vain for the pages to go back");
            thread::sleep(PURGE_EVERY / 10);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn no_page_is_huge() {
        prepare();
        assert_eq!(rustix::thread::transparent_huge_pages_are_disabled(), Ok(true));
    }
}
