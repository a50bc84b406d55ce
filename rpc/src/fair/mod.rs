//! Shares a worker thread among tenants by the time that their work has taken. Decision 25 gives the reasons.
//!
//! ```text
//!  new work ──► Share::turn ──► runs ──► Share::charge
//!                   │ the share has used up its time in this round
//!                   ▼
//!          its own FIFO queue ──► next round, after the runtime has polled its sockets and timers
//! ```
//!
//! - Work is charged after it has run, so nobody has to predict its cost.
//! - Only work that asks for a turn can be delayed. Replication and commits never ask, and are only charged.
//! - A share that is alone gets every round, so it may use the whole thread.
//! - A share's queue sheds work only by the [rule for overload](crate::overload).
//! - A thread schedules only if its runtime comes from [`worker_runtime`]. Elsewhere, such as in a simulation, every
//!   turn is granted at once.
//!
//! Reading order: `share` → `scheduler` → `threads`.

mod scheduler;
mod share;
#[cfg(test)]
mod tests;
mod threads;

use std::{cell::RefCell, future::poll_fn, io, task::Poll, time::Duration};

use tokio::{
    runtime::{Builder, Runtime},
    task::yield_now,
    time::Instant,
};

use self::scheduler::Scheduler;
pub use self::{
    share::{Share, Shed, Turn},
    threads::{ThreadPermit, Threads},
};
pub use crate::overload::SHED_AFTER;
use crate::placement::Home;

thread_local! {
    static SCHEDULER: RefCell<Option<Scheduler>> = const { RefCell::new(None) };
}

/// Calls `act` with this thread's scheduler. Returns `None` if the thread has none.
#[inline]
fn with_scheduler<T>(act: impl FnOnce(&mut Scheduler) -> T) -> Option<T> {
    SCHEDULER.try_with(|scheduler| scheduler.borrow_mut().as_mut().map(act)).ok().flatten()
}

/// Reads a monotonic clock in nanoseconds. Differences of these readings cost far less than those of `Instant`s.
#[inline]
pub fn now_ns() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

/// Builds the runtime of a worker that shares its time fairly. `builder` must be one for a current-thread runtime.
///
/// # Errors
/// The runtime could not be created.
pub fn worker_runtime(builder: &mut Builder) -> io::Result<Runtime> {
    worker_runtime_with(builder, SHED_AFTER)
}

/// Like [`worker_runtime`], but a share sheds no work until its queue has been in use for `shed_after` without a break.
///
/// # Errors
/// The runtime could not be created.
pub fn worker_runtime_with(builder: &mut Builder, shed_after: Duration) -> io::Result<Runtime> {
    let runtime = builder.on_thread_unpark(|| _ = with_scheduler(Scheduler::forgive)).build()?;
    runtime.spawn(run_rounds(shed_after));
    Ok(runtime)
}

/// Passes the time that each share has used on this thread since the last call to `report`.
pub fn take_usage(mut report: impl FnMut(Share, Duration)) {
    let usage = with_scheduler(Scheduler::take_usage);
    usage.into_iter().flatten().for_each(|(share, time)| report(share, time));
}

/// Installs this thread's scheduler, and starts a new round whenever work is waiting.
async fn run_rounds(shed_after: Duration) {
    /// Removes the scheduler when the runtime ends.
    struct Installed;

    impl Drop for Installed {
        fn drop(&mut self) {
            // The scheduler is dropped outside the borrow, because dropping a waker may drop a task with a `Turn`.
            drop(SCHEDULER.try_with(RefCell::take));
        }
    }

    Home::create();
    SCHEDULER.set(Some(Scheduler::new(Instant::now(), shed_after)));
    let _installed = Installed;
    loop {
        poll_fn(|cx| with_scheduler(|scheduler| scheduler.poll_waiting(cx)).unwrap_or(Poll::Pending)).await;
        // A task that yields runs again only after the runtime has polled its sockets and timers. So requests of other
        // tenants and messages from peers are seen between any two rounds.
        yield_now().await;
        let wakers = with_scheduler(|scheduler| scheduler.next_round(Instant::now()));
        wakers.into_iter().flatten().for_each(std::task::Waker::wake);
    }
}
