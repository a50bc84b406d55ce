//! The time limits that end a walk over many records early.

use std::{
    cell::{Cell, OnceCell},
    time::Duration,
};

use ringhold_engine::{Stop, WalkLimits};
use ringhold_model::wire::Method;
use ringhold_rpc::{Deadline, fair::Share};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::execution::slices::WORKER_SLICE;

/// Time limit of a survey. The records not seen by then are extrapolated from those that were.
const SURVEY_MAX: Duration = Duration::from_millis(1_500);
/// Time limit for gathering one page of a scan. The next page continues where this one stopped.
const PAGE_MAX: Duration = Duration::from_millis(50);
/// The time after which a step of a listing, count or removal begins no further shard.
const STEP_MAX: Duration = Duration::from_millis(25);
/// The most groups of records that a walk on a worker reads. Each shard with a match takes at least one.
const WORKER_READS_MAX: u32 = 24;

/// The limits at which a walk stops and returns a partial result.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// The maximum duration, measured from the start of the walk.
    longest: Duration,
    pub(super) until: Deadline,
}

impl Bounds {
    /// Returns the bounds for a call that must respond by `deadline`.
    pub(super) fn of(method: Method, deadline: Deadline) -> Self {
        let left = deadline.remaining();
        let (longest, until) = match method {
            Method::Scan => (PAGE_MAX, left),
            Method::Survey | Method::LargestKeys => (SURVEY_MAX, left / 2),
            Method::Remove | Method::SharedRemove | Method::Purge => (left, left * 9 / 10),
            // A partly walked shard is useless to these methods, so they stop only when the caller stops waiting.
            _ => (Duration::MAX, Duration::MAX),
        };
        Self { longest, until: Deadline::after(until) }
    }

    /// Wraps `walk` so that it can run on any thread. The walk is asked to stop when it reaches these bounds, or as
    /// soon as the returned guard is dropped.
    pub(super) fn wrap<T>(self, walk: impl FnOnce(Stop<'_>) -> T) -> (impl FnOnce() -> T, DropGuard) {
        let is_unwanted = CancellationToken::new();
        let wanted = is_unwanted.clone().drop_guard();
        let walk = move || {
            // Start the `longest` time limit only when the walk first asks whether to stop. A walk that is stopped
            // before it has done anything fails its request, so time spent waiting for a CPU must not count.
            let limit = OnceCell::new();
            walk(&|| {
                let is_spent = limit.get().copied().is_some_and(Deadline::has_passed);
                limit.get_or_init(|| Deadline::after(self.longest));
                is_spent || is_unwanted.is_cancelled() || self.until.has_passed()
            })
        };
        (walk, wanted)
    }
}

/// Runs a walk as one step. The router continues it in the ranges that it has not finished.
pub(super) fn as_step<T>(stop: Stop<'_>, walk: impl FnOnce(WalkLimits<'_>) -> T) -> T {
    let end = Deadline::after(STEP_MAX);
    walk(WalkLimits::step(stop, &|| end.has_passed()))
}

/// Runs a walk on the worker if it is the namespace's turn, and gives it up unless it is short. Handing a short walk to
/// another thread and back costs about as much as the walk.
pub(super) fn on_worker<T>(share: Share, walk: impl FnOnce(Stop<'_>) -> T) -> Option<T> {
    if !share.may_start() {
        return None;
    }
    let (start, reads, is_stopped) = (Instant::now(), Cell::new(0), Cell::new(false));
    let result = walk(&|| {
        is_stopped.set(reads.replace(reads.get() + 1) >= WORKER_READS_MAX || start.elapsed() >= WORKER_SLICE);
        is_stopped.get()
    });
    share.charge(start.elapsed());
    (!is_stopped.get()).then_some(result)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use futures_util::FutureExt as _;

    use super::*;

    fn bounds(method: Method, ms: u64) -> Bounds {
        Bounds::of(method, Deadline::after(Duration::from_millis(ms)))
    }

    /// Polls `stop` until it returns true, and returns the number of polls before that.
    fn poll_until_stopped(stop: Stop<'_>) -> u64 {
        (0..).find(|_| stop()).expect("numbers do not end")
    }

    #[test]
    fn a_walk_stops_as_soon_as_its_caller_is_gone() {
        for method in [Method::FirstKeys, Method::Count, Method::Remove, Method::Survey, Method::Scan] {
            let (walk, wanted) = bounds(method, 3_600_000).wrap(poll_until_stopped);
            let looking = thread::spawn(walk);
            drop(wanted);
            looking.join().expect("it ends");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_walk_on_a_worker_is_bounded_by_its_reads_and_by_time() {
        let reading = |reads: u32| on_worker(Share::NO_NAMESPACE, |stop| (0..reads).any(|_| stop()));
        assert_eq!((reading(WORKER_READS_MAX), reading(WORKER_READS_MAX + 1)), (Some(false), None));
        let slow = |stop: Stop<'_>| {
            tokio::time::advance(WORKER_SLICE).now_or_never();
            stop()
        };
        assert_eq!(on_worker(Share::NO_NAMESPACE, slow), None);
    }

    #[test]
    fn a_page_begins_even_if_its_time_limit_passes_at_once() {
        let bounds = Bounds { longest: Duration::ZERO, ..bounds(Method::Scan, 3_600_000) };
        let (walk, _wanted) = bounds.wrap(|stop| [stop(), stop()]);
        assert_eq!(walk(), [false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn work_with_a_useful_partial_result_ends_before_its_deadline() {
        let work = |stop: Stop<'_>| {
            while !stop() {
                // Polling the future once is enough to advance the paused clock.
                tokio::time::advance(Duration::from_millis(1)).now_or_never();
            }
        };
        for method in [Method::Scan, Method::Survey, Method::Remove, Method::Purge] {
            let deadline = Deadline::after(Duration::from_millis(400));
            let (walk, _wanted) = Bounds::of(method, deadline).wrap(work);
            walk();
            assert!(!deadline.has_passed(), "{method:?}");
        }
        let (walk, _wanted) = bounds(Method::Count, 0).wrap(|stop| (0..1_000).any(|_| stop()));
        assert!(!walk(), "half a count is none: it is for those who wait to say that they do not any more");
    }
}
