//! Runs the work of a command until a signal arrives, once or at an interval.

use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{failure::Failure, signals::Signals};

/// The longest delay between the start of a failed run and its retry.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Runs `work`, or drops it and returns `None` on SIGINT, SIGTERM or SIGHUP.
pub(super) async fn until_signal<T>(work: impl Future<Output = T>) -> Result<Option<T>, Failure> {
    let mut signals = Signals::install().context("the signal handlers cannot be installed")?;
    tokio::select! {
        outcome = work => Ok(Some(outcome)),
        _ = signals.next() => Ok(None),
    }
}

/// Runs cleanup `work` after a first signal, or drops it and returns `None` on SIGINT or SIGTERM. SIGHUP is ignored,
/// because a closing terminal sends it repeatedly.
pub(super) async fn until_second_signal<T>(work: impl Future<Output = T>) -> Result<Option<T>, Failure> {
    let mut signals = Signals::install().context("the signal handlers cannot be installed")?;
    tokio::select! {
        outcome = work => Ok(Some(outcome)),
        _ = signals.next_except_hangup() => Ok(None),
    }
}

/// Runs `work` after the delay `first` and then at the interval `every`, until a signal arrives. A failed run is
/// reported, and retried within [`RETRY_AFTER`] unless it has only omitted unreadable items.
pub(super) async fn repeat(
    first: Duration,
    every: Duration,
    work: impl AsyncFn() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let series = async {
        sleep(first).await;
        loop {
            let begun = Instant::now();
            let pause = match work().await {
                Ok(()) => every,
                Err(failure) => {
                    // The series goes on, so the exit code is not needed.
                    let _ = failure.report();
                    if matches!(failure, Failure::Omissions(_)) { every } else { every.min(RETRY_AFTER) }
                }
            };
            sleep_until(begun + pause).await;
        }
    };
    until_signal::<()>(series).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_run_with_omissions_is_not_retried_early() {
        for (has_written, expected) in [(true, 2), (false, 16)] {
            let runs = Cell::new(0);
            let series = repeat(Duration::ZERO, RETRY_AFTER * 10, async || {
                runs.set(runs.get() + 1);
                Err(if has_written { Failure::Omissions("omitted".into()) } else { Failure::Drift })
            });
            tokio::time::timeout(RETRY_AFTER * 31 / 2, series).await.unwrap_err();
            assert_eq!(runs.get(), expected);
        }
    }
}
