//! Deterministic time and randomness. This module replaces libc's `clock_gettime` and `getrandom` for simulated
//! threads.
//!
//! All time and randomness in the process come from these two functions: `Instant`, `SystemTime`, the keys of hash
//! maps, the polling order of tokio's `select!` and `watch`, and the seeds of random generators. Replacing them lets
//! the production code run unchanged, with no injected clock. Other threads get the real system calls.

#![expect(unsafe_code, reason = "two functions of the C library are replaced")]

use std::cell::Cell;

/// The time at which every simulation starts, in seconds since 1970. The monotonic clocks start at the same value.
const BEGIN_S: u64 = 1_700_000_000;

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
    static NOW_MS: Cell<u64> = const { Cell::new(0) };
    static WALL_AHEAD_MS: Cell<i64> = const { Cell::new(0) };
    static RANDOM: Cell<u64> = const { Cell::new(0) };
}

/// Switches the current thread to simulated time and randomness, starting at time zero.
pub(crate) fn simulate_this_thread(seed: u64) {
    RANDOM.set(seed ^ 0x9e37_79b9_7f4a_7c15);
    NOW_MS.set(0);
    IS_SIMULATED.set(true);
}

/// Returns the milliseconds since the simulation began.
pub(crate) fn now_ms() -> u64 {
    NOW_MS.get()
}

/// Sets the simulated time.
pub(crate) fn set_now_ms(now_ms: u64) {
    NOW_MS.set(now_ms);
}

/// Sets the offset of the wall clock from the monotonic clocks.
pub(crate) fn set_wall_ahead_ms(ahead_ms: i64) {
    WALL_AHEAD_MS.set(ahead_ms);
}

/// Returns the simulated time as the monotonic clock for leases reports it.
pub(crate) fn lease_clock_ms() -> u64 {
    BEGIN_S * 1_000 + now_ms()
}

/// Returns the next random number, using SplitMix64.
fn next() -> u64 {
    let state = RANDOM.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    RANDOM.set(state);
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Returns the simulated time on simulated threads, and the real time on others.
///
/// # Safety
/// `time` must be valid for writes, as for libc's `clock_gettime`.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int {
    if !IS_SIMULATED.get() {
        // SAFETY: The caller's arguments are passed on unchanged.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as libc::c_int;
    }
    let is_wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    let now_ms = lease_clock_ms().saturating_add_signed(if is_wall { WALL_AHEAD_MS.get() } else { 0 });
    let now = libc::timespec {
        tv_sec: (now_ms / 1_000) as libc::time_t,
        tv_nsec: ((now_ms % 1_000) * 1_000_000) as libc::c_long,
    };
    // SAFETY: The caller guarantees that `time` is valid for writes.
    unsafe { time.write(now) };
    0
}

/// Returns seeded random bytes on simulated threads, and real ones on others.
///
/// # Safety
/// `to` must be valid for writes of `bytes` bytes, as for libc's `getrandom`.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(to: *mut libc::c_void, bytes: libc::size_t, flags: libc::c_uint) -> libc::ssize_t {
    if !IS_SIMULATED.get() {
        // SAFETY: The caller's arguments are passed on unchanged.
        return unsafe { libc::syscall(libc::SYS_getrandom, to, bytes, flags) } as libc::ssize_t;
    }
    for at in 0..bytes {
        // SAFETY: The caller guarantees that `to` is valid for writes of `bytes` bytes.
        unsafe { to.cast::<u8>().add(at).write(next() as u8) };
    }
    bytes as libc::ssize_t
}

#[cfg(test)]
mod tests {
    use std::{
        collections::hash_map::RandomState,
        hash::BuildHasher as _,
        thread,
        time::{Duration, Instant, SystemTime},
    };

    use rand::RngExt as _;

    use super::*;

    fn draws(seed: u64) -> (u64, u64) {
        let thread = thread::spawn(move || {
            simulate_this_thread(seed);
            (RandomState::new().hash_one(1), rand::rng().random())
        });
        thread.join().expect("it does not panic")
    }

    #[test]
    fn hash_maps_and_random_numbers_follow_the_seed() {
        assert_eq!(draws(1), draws(1));
        assert_ne!(draws(1).0, draws(2).0);
        assert_ne!(draws(1).1, draws(2).1);
    }

    #[test]
    fn clocks_stand_still_until_they_are_set() {
        let thread = thread::spawn(|| {
            simulate_this_thread(1);
            let start = Instant::now();
            thread::sleep(Duration::from_millis(3));
            assert_eq!(start.elapsed(), Duration::ZERO);
            set_now_ms(7);
            assert_eq!(start.elapsed(), Duration::from_millis(7));
            let lease_clock = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
            assert_eq!(lease_clock.tv_sec as u64 * 1_000 + lease_clock.tv_nsec as u64 / 1_000_000, lease_clock_ms());
            let wall = SystemTime::now();
            set_wall_ahead_ms(-5);
            assert_eq!(wall.duration_since(SystemTime::now()).ok(), Some(Duration::from_millis(5)));
            assert_eq!(start.elapsed(), Duration::from_millis(7), "only the wall clock jumps");
        });
        thread.join().expect("it does not panic");
        let start = Instant::now();
        thread::sleep(Duration::from_millis(1));
        assert!(start.elapsed() >= Duration::from_millis(1), "elsewhere time goes on");
    }
}
