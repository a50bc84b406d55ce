//! Runs the work of a command until a signal arrives, once or at an interval.

use std::time::Duration;

use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, sleep_until},
};

use crate::failure::Failure;

/// After a failure, the next run of a series begins no later than this.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Runs `work`, or drops it and returns `None` on SIGINT or SIGTERM.
pub(super) async fn until_signal<T>(work: impl Future<Output = T>) -> Result<Option<T>, Failure> {
    let failed = |error| Failure::Failed(anyhow::Error::new(error).context("signals cannot be handled"));
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    tokio::select! {
        outcome = work => Ok(Some(outcome)),
        _ = terminate.recv() => Ok(None),
        _ = interrupt.recv() => Ok(None),
    }
}

/// Runs `work` after `first` and then at the interval `every`, until SIGINT or SIGTERM. A failure is reported and retried sooner.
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
                    failure.report();
                    every.min(RETRY_AFTER)
                }
            };
            sleep_until(begun + pause).await;
        }
    };
    until_signal::<()>(series).await.map(drop)
}
