//! The lease clock. It is monotonic, and on Linux it keeps running while the machine is suspended (rule L1).

use rustix::time::{ClockId, clock_gettime};

/// `CLOCK_BOOTTIME`. `CLOCK_MONOTONIC` stops during a suspend, so a resumed node would serve under a lease that has
/// long expired.
#[cfg(any(target_os = "linux", target_os = "android"))]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const CLOCK: ClockId = ClockId::Monotonic;

/// Returns the milliseconds since the machine booted. This needs no system call where the kernel exposes the clock
/// through the vDSO.
#[inline]
pub(crate) fn now_ms() -> u64 {
    let now = clock_gettime(CLOCK);
    now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec.unsigned_abs() / 1_000_000
}
