//! The size classes to which the allocator (mimalloc) rounds allocations.

/// Rounds `bytes` up to mimalloc's size class: multiples of 16 up to 128, then four classes per doubling, and multiples
/// of 64 KiB from 1 MiB up. Between 80 KiB and 1 MiB this is an upper bound, because such blocks have pages of their own.
#[inline]
pub fn size_class(bytes: u64) -> u64 {
    const HUGE: u64 = 1 << 20;
    const HUGE_STEP: u64 = 64 * 1024;
    let last = bytes.saturating_sub(1);
    let step = if last < HUGE { 1 << ((last | 64).ilog2() - 2) } else { HUGE_STEP };
    (last | (step - 1)) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_classes_are_those_of_the_allocator() {
        for (bytes, class) in [
            (1, 16),
            (16, 16),
            (17, 32),
            (64, 64),
            (65, 80),
            (128, 128),
            (129, 160),
            (256, 256),
            (257, 320),
            (1024, 1024),
            (1025, 1280),
            (1 << 20, 1 << 20),
            ((1 << 20) + 1, (1 << 20) + 65_536),
        ] {
            assert_eq!(size_class(bytes), class, "{bytes}");
        }
    }

    #[test]
    fn a_class_is_never_smaller_than_the_request_nor_a_quarter_larger() {
        for bytes in 65..100_000 {
            let class = size_class(bytes);
            assert!(class >= bytes && class * 4 <= bytes * 5, "{bytes} -> {class}");
        }
    }
}
