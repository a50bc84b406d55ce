//! When a look at many records ends before it has seen them all.

use std::{cell::OnceCell, time::Duration};

use ringhold_engine::Stop;
use ringhold_model::wire::Method;
use ringhold_rpc::Deadline;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Longest look at all records for a survey. What it has not seen by then is taken to be like what it has.
const SURVEY_MAX: Duration = Duration::from_millis(1_500);
/// Longest look for one page. It ends where it got to then, and the walk goes on from there.
const PAGE_MAX: Duration = Duration::from_millis(50);

/// When a look stops by itself, to tell how far it got.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Counted from its beginning.
    longest: Duration,
    pub(super) until: Deadline,
}

impl Bounds {
    /// Those of a call that is to be answered by `deadline`.
    pub(super) fn of(method: Method, deadline: Deadline) -> Self {
        let left = deadline.remaining();
        let (longest, until) = match method {
            Method::Scan => (PAGE_MAX, left),
            Method::Survey => (SURVEY_MAX, left / 2),
            Method::Remove | Method::Purge => (left, left * 9 / 10),
            // Of these a part is worth nothing. They end with those who wait for them.
            _ => (Duration::MAX, Duration::MAX),
        };
        Self { longest, until: Deadline::after(until) }
    }

    /// `look`, to be run on any thread: it is told to stop at these bounds, and as soon as the guard is dropped.
    pub(super) fn hold<T>(self, look: impl FnOnce(Stop<'_>) -> T) -> (impl FnOnce() -> T, DropGuard) {
        let is_unwanted = CancellationToken::new();
        let wanted = is_unwanted.clone().drop_guard();
        let look = move || {
            // The first check decides whether the work begins at all, and a refusal fails the request. The work's own time limit starts
            // there, so that it can only make the result shorter, even if the thread is preempted.
            let limit = OnceCell::new();
            look(&|| {
                let is_spent = limit.get().copied().is_some_and(Deadline::has_passed);
                limit.get_or_init(|| Deadline::after(self.longest));
                is_spent || is_unwanted.is_cancelled() || self.until.has_passed()
            })
        };
        (look, wanted)
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use futures_util::FutureExt as _;

    use super::*;

    fn bounds(method: Method, ms: u64) -> Bounds {
        Bounds::of(method, Deadline::after(Duration::from_millis(ms)))
    }

    /// How often it asked until it was told to stop.
    fn ask_until_told(stop: Stop<'_>) -> u64 {
        (0..).find(|_| stop()).expect("numbers do not end")
    }

    #[test]
    fn a_look_stops_as_soon_as_nobody_waits_for_it() {
        for method in [Method::FirstKeys, Method::Count, Method::Remove, Method::Survey, Method::Scan] {
            let (look, wanted) = bounds(method, 3_600_000).hold(ask_until_told);
            let looking = thread::spawn(look);
            drop(wanted);
            looking.join().expect("it ends");
        }
    }

    #[test]
    fn a_page_begins_even_if_its_time_limit_passes_at_once() {
        let bounds = Bounds { longest: Duration::ZERO, ..bounds(Method::Scan, 3_600_000) };
        let (look, _wanted) = bounds.hold(|stop| [stop(), stop()]);
        assert_eq!(look(), [false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn work_with_a_useful_partial_result_ends_before_its_deadline() {
        let work = |stop: Stop<'_>| {
            while !stop() {
                // The first poll advances the clock.
                tokio::time::advance(Duration::from_millis(1)).now_or_never();
            }
        };
        for method in [Method::Scan, Method::Survey, Method::Remove, Method::Purge] {
            let deadline = Deadline::after(Duration::from_millis(400));
            let (look, _wanted) = Bounds::of(method, deadline).hold(work);
            look();
            assert!(!deadline.has_passed(), "{method:?}");
        }
        let (look, _wanted) = bounds(Method::Count, 0).hold(|stop| (0..1_000).any(|_| stop()));
        assert!(!look(), "half a count is none: it is for those who wait to say that they do not any more");
    }
}
