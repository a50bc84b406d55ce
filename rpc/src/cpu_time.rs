//! A clock of the current thread's CPU time that is cheap enough to read millions of times a second.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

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
