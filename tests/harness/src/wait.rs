//! Polling for a condition with a timeout, which tests use instead of sleeping for a fixed time.

use std::{
    future::Future,
    time::{Duration, Instant},
};

/// The timeout of every wait. It is far longer than normally needed, because test machines are slow and shared.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls `condition` until it returns a value. Panics with `reason` after [`TIMEOUT`].
pub async fn until<T, F: Future<Output = Option<T>>>(reason: &str, condition: impl FnMut() -> F) -> T {
    poll(POLL_INTERVAL, reason, condition).await
}

/// Like [`until`], but polls less often, for a condition that is expensive to check.
pub async fn slowly_until<T, F: Future<Output = Option<T>>>(reason: &str, condition: impl FnMut() -> F) -> T {
    poll(20 * POLL_INTERVAL, reason, condition).await
}

async fn poll<T, F: Future<Output = Option<T>>>(
    interval: Duration,
    reason: &str,
    mut condition: impl FnMut() -> F,
) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "waited in vain for {reason}");
        tokio::time::sleep(interval).await;
    }
}
