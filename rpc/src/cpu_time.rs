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
