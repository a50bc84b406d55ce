//! Lets a background task give its backend calls more time than a request gets, which it needs on a slow link.

use std::time::Duration;

/// The longest time limit of a call.
pub const MAX: Duration = Duration::from_secs(120);

tokio::task_local! {
    static LIMIT: Duration;
}

/// Runs `calls`, and extends the drivers' own timeouts to suit a caller that waits for `limit`.
pub async fn extended<T>(limit: Duration, calls: impl Future<Output = T>) -> T {
    LIMIT.scope(limit, calls).await
}

/// Returns the limit of the enclosing [`extended`], or zero if there is none.
pub fn current() -> Duration {
    LIMIT.try_with(|limit| *limit).unwrap_or_default()
}
