//! Writes a server's standard error on a thread of its own, so that nothing waits for a reader that has stalled.
//!
//! A full queue drops its oldest lines, because the last ones explain an exit. `tracing-appender` drops the newest, and
//! prints to standard output when its flush times out, which blocks if both streams are one.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Write},
    os::fd::AsFd as _,
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};
use ringhold_rpc::log_drops;

/// The most bytes that may wait, apart from the newest line.
const BYTES_MAX: usize = 1 << 20;

/// A flush gives up when one line has not been read for this long.
const STALL_MAX: Duration = Duration::from_secs(1);

/// The longest time for which an exit waits for a slow reader.
pub(crate) const EXIT_WAIT: Duration = Duration::from_secs(5);

/// The queue, or `None` before [`start`] and in the client commands.
static QUEUE: Mutex<Option<Queue>> = Mutex::new(None);
static CHANGED: Condvar = Condvar::new();

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The instant at which the current write began.
    writing_since: Option<Instant>,
}

/// Standard error, through the queue if that was started. Each write must be a whole line.
pub(crate) struct Stderr;

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = QUEUE.lock();
        let Some(queue) = queue.as_mut() else { return io::stderr().write_all(line).map(|()| line.len()) };
        while queue.bytes > BYTES_MAX && queue.pop().is_some() {
            log_drops::add();
        }
        queue.bytes += line.len();
        queue.lines.push_back(line.to_vec());
        CHANGED.notify_all();
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Queue {
    fn pop(&mut self) -> Option<Vec<u8>> {
        self.lines.pop_front().inspect(|line| self.bytes -= line.len())
    }
}

/// Starts the writer, which lives as long as the process, and makes every exit flush the queue.
#[expect(unsafe_code, reason = "the standard library has no hook that also runs at `process::exit`")]
pub(crate) fn start() -> io::Result<()> {
    extern "C" fn flush_at_exit() {
        flush(EXIT_WAIT);
    }
    // With a descriptor of its own, a blocked write does not hold the lock of `io::stderr`.
    let out = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    thread::Builder::new().name("log".to_owned()).spawn(|| write_lines(out))?;
    *QUEUE.lock() = Some(Queue::default());
    // SAFETY: The function uses only statics that are never dropped, and does not call `exit`.
    unsafe { libc::atexit(flush_at_exit) };
    Ok(())
}

/// Waits until all lines are written, the reader has stalled, or `timeout` has passed.
pub(crate) fn flush(timeout: Duration) {
    let (end, mut guard) = (Instant::now() + timeout, QUEUE.lock());
    while let Some(queue) = guard.as_ref().filter(|queue| !queue.lines.is_empty() || queue.writing_since.is_some()) {
        let until = queue.writing_since.map_or(end, |since| end.min(since + STALL_MAX));
        if Instant::now() >= until {
            return;
        }
        CHANGED.wait_until(&mut guard, until);
    }
}

fn write_lines(mut out: File) {
    let (mut guard, mut reported) = (QUEUE.lock(), 0);
    loop {
        let line = guard.as_mut().and_then(Queue::pop);
        let is_last = guard.as_ref().is_some_and(|queue| queue.lines.is_empty());
        guard.iter_mut().for_each(|queue| queue.writing_since = line.is_some().then(Instant::now));
        CHANGED.notify_all();
        let Some(line) = line else {
            CHANGED.wait(&mut guard);
            continue;
        };
        MutexGuard::unlocked(&mut guard, || {
            if out.write_all(&line).is_err() {
                log_drops::add();
            } else if is_last && let lines @ 1.. = log_drops::total() - reported {
                reported += lines;
                tracing::warn!(
                    lines,
                    "log lines were dropped, because standard error was not read in time; check the log collector"
                );
            }
        });
    }
}
