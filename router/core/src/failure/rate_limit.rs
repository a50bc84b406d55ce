//! A rate limit and its state, as they are reported to a client.

use std::time::Duration;

/// A limit on the number of requests or operations per window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    /// The maximum number per window. At least 1.
    pub limit: u64,
    /// The length of the window, which starts with its first request.
    pub window: Duration,
}

/// The state of a payer's rate limit after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimitStatus {
    /// The limit that applies to the payer.
    pub rate_limit: RateLimit,
    /// The approximate amount that is left in this window.
    pub remaining: u64,
    /// The time until the window ends and the full limit is available again.
    pub resets_in: Duration,
}

impl RateLimitStatus {
    /// Returns the seconds until the window ends, rounded up, so that a client that waits this long is admitted.
    pub const fn resets_in_s(&self) -> u64 {
        self.resets_in.as_secs() + (self.resets_in.subsec_nanos() > 0) as u64
    }
}
