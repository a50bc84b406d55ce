//! The CPU time of the process, and that of the current thread, which is cheap enough to read millions of times a second.

use std::{
    cell::Cell,
    hash::{BuildHasher, RandomState},
    sync::LazyLock,
    time::{Duration, Instant},
};

use ringhold_model::wire::ProcessTimes;
use rustix::time::{ClockId, clock_gettime};

/// The longest time for which CPU time is extrapolated from the wall clock. Reading the real value takes a system call.
const EXTRAPOLATION_MAX: Duration = Duration::from_micros(200);

/// The wall time of work after which [`cpu_part_ns`] compares it with the thread's CPU time.
const COMPARISON_INTERVAL_NS: u64 = 5_000_000;

/// Returns the CPU time that the current thread has used. It may be up to 200 µs too high, so it can step back by as
/// much.
pub fn thread_cpu_time() -> Duration {
    thread_local!(static LAST: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) });
    let now = Instant::now();
    match LAST.get() {
        Some((read_at, cpu)) if now.duration_since(read_at) < EXTRAPOLATION_MAX => cpu + now.duration_since(read_at),
        _ => {
            let cpu = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
            LAST.set(Some((now, cpu)));
            cpu
        }
    }
}

/// Converts the wall time of work that this thread has just done to CPU time, by deducting the time in which the thread did
/// not run, as under a container's CPU limit. The sum of a thread's results exceeds its CPU time by at most 5 ms.
///
/// It reads a clock only once per 5 ms of work. So a longer stall is deducted from the work that it hit, and a shorter one
/// from the work that follows.
#[inline]
pub fn cpu_part_ns(wall_ns: u64) -> u64 {
    thread_local!(static STALLS: Stalls = const { Stalls::new() });
    STALLS.with(|stalls| stalls.deduct(wall_ns, || thread_cpu_time().as_nanos() as u64))
}

/// Finds the time in which a thread had work but did not run.
struct Stalls {
    /// The thread's CPU time at the last comparison.
    cpu_ns: Cell<u64>,
    /// The wall time of the work since then.
    wall_ns: Cell<u64>,
    /// The stalled time that has been found and not deducted yet.
    owed_ns: Cell<u64>,
}

impl Stalls {
    const fn new() -> Self {
        Self { cpu_ns: Cell::new(0), wall_ns: Cell::new(0), owed_ns: Cell::new(0) }
    }

    #[inline]
    fn deduct(&self, wall_ns: u64, cpu_clock: impl FnOnce() -> u64) -> u64 {
        self.wall_ns.set(self.wall_ns.get() + wall_ns);
        if self.wall_ns.get() >= COMPARISON_INTERVAL_NS {
            self.compare(cpu_clock());
        }
        let deducted_ns = self.owed_ns.get().min(wall_ns);
        self.owed_ns.set(self.owed_ns.get() - deducted_ns);
        wall_ns - deducted_ns
    }

    #[cold]
    fn compare(&self, cpu_ns: u64) {
        let used_ns = cpu_ns.saturating_sub(self.cpu_ns.replace(cpu_ns));
        self.owed_ns.set(self.owed_ns.get() + self.wall_ns.take().saturating_sub(used_ns));
    }
}

/// Returns the CPU time that all threads of this process have used, or zeros if the system does not report it.
pub fn process_times() -> ProcessTimes {
    static ID: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(std::process::id()));
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The times are the 12th and 13th field after the process name, which may itself contain spaces.
    let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11);
    let mut next_ms = || {
        let ticks: u64 = fields.next().and_then(|field| field.parse().ok()).unwrap_or(0);
        ticks * 1_000 / rustix::param::clock_ticks_per_second().max(1)
    };
    ProcessTimes { id: *ID, user_ms: next_ms(), system_ms: next_ms() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_are_deducted_with_few_readings_of_the_clock() {
        const MS: u64 = 1_000_000;
        let stalls = Stalls::new();
        assert_eq!(stalls.deduct(MS, || panic!("short work reads no clock")), MS);
        assert_eq!(stalls.deduct(82 * MS, || 3 * MS), 2 * MS, "a long stall is deducted where it happened");
        assert_eq!(stalls.deduct(5 * MS, || 100 * MS), 5 * MS, "other work of the thread is not added");
        // Each piece of work now takes four times as long as its CPU time.
        let total: u64 = (1..=4_000).map(|done| stalls.deduct(MS, || 100 * MS + done * MS / 4)).sum();
        assert!((1_000 * MS..=1_005 * MS).contains(&total), "{total}");
    }

    #[test]
    fn it_counts_work_and_not_sleep() {
        let start = thread_cpu_time();
        std::thread::sleep(Duration::from_millis(100));
        assert!(thread_cpu_time() < start + Duration::from_millis(50));
        let end = Instant::now() + Duration::from_secs(60);
        while thread_cpu_time() < start + Duration::from_millis(60) {
            assert!(Instant::now() < end);
        }
    }
}
