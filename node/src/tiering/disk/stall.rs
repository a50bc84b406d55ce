//! Measures for how long a disk has taken no write although it was given some. A busy disk keeps finishing writes.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A disk that has room for a write of this size is not sick, although it may refuse larger ones.
const NEEDED_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Stall(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The time since which writes have waited or failed, and none has succeeded.
    since: Option<Instant>,
    in_flight: usize,
    /// The size of the last write that failed or was given up, unless a row has been stored since.
    failed_bytes: Option<usize>,
    /// The driver's count of progress at the last look.
    progress: u64,
}

/// A write in progress. Dropping it counts as a failure.
pub(super) struct Attempt<'a> {
    stall: &'a Stall,
    bytes: usize,
    outcome: Outcome,
}

/// The end of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Stored,
    /// The disk has responded, but stored nothing. A full disk can do that too.
    Responded,
    Failed,
}

impl Stall {
    /// Begins a write of `bytes`.
    pub(super) fn begin(&self, bytes: usize) -> Attempt<'_> {
        let mut state = self.0.lock();
        state.in_flight += 1;
        state.since.get_or_insert_with(Instant::now);
        Attempt { stall: self, bytes, outcome: Outcome::Failed }
    }

    /// Restarts the stall if the driver has stored rows since the last look, although none of its calls has ended.
    pub(super) fn note_progress(&self, progress: u64) {
        let mut state = self.0.lock();
        if std::mem::replace(&mut state.progress, progress) != progress && state.in_flight > 0 {
            state.since = Some(Instant::now());
        }
    }

    /// Returns the duration of the stall, and the size of a write that would end it.
    pub(super) fn current(&self) -> Option<(Duration, usize)> {
        let state = self.0.lock();
        Some((state.since?.elapsed(), state.failed_bytes.unwrap_or(0)))
    }
}

impl Attempt<'_> {
    pub(super) fn end(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut state = self.stall.0.lock();
        state.in_flight -= 1;
        match self.outcome {
            Outcome::Failed => state.failed_bytes = Some(self.bytes.min(NEEDED_BYTES_MAX)),
            Outcome::Responded if state.failed_bytes.is_some() => {}
            Outcome::Stored | Outcome::Responded => {
                (state.since, state.failed_bytes) = ((state.in_flight > 0).then(Instant::now), None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_busy_disk_has_no_long_stall() {
        let stall = Stall::default();
        let queued: Vec<_> = (0..10).map(|_| stall.begin(5)).collect();
        for attempt in queued {
            advance(SECOND).await;
            assert_eq!(stall.current(), Some((SECOND, 0)));
            attempt.end(Outcome::Stored);
        }
        assert_eq!(stall.current(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_call_stalls_only_while_it_stores_no_row() {
        let stall = Stall::default();
        let _call = stall.begin(5);
        for (progress, stalled) in [(1, Duration::ZERO), (2, Duration::ZERO), (2, SECOND)] {
            advance(SECOND).await;
            stall.note_progress(progress);
            assert_eq!(stall.current(), Some((stalled, 0)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_stored_row_ends_the_stall_after_a_failure() {
        let stall = Stall::default();
        drop(stall.begin(5));
        advance(SECOND).await;
        stall.begin(0).end(Outcome::Responded);
        assert_eq!(stall.current(), Some((SECOND, 5)));
        stall.begin(5).end(Outcome::Stored);
        assert_eq!(stall.current(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_ordinary_write_ends_the_stall_after_an_oversized_one() {
        let stall = Stall::default();
        drop(stall.begin(30 << 20));
        assert_eq!(stall.current(), Some((Duration::ZERO, NEEDED_BYTES_MAX)));
    }
}
