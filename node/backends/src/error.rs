//! The errors of backend calls.

use thiserror::Error as ThisError;

/// The error of a backend call, with one variant for each way in which callers react.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum Error {
    /// The backend is unreachable, or its circuit breaker is open. Nothing was applied.
    #[error("{0}")]
    Down(String),
    /// The call timed out or its connection broke, so it may or may not have been applied.
    #[error("{0}")]
    Silent(String),
    /// The backend is up but rejected the call, for example because it is out of memory or disk space, or read-only.
    /// Nothing was applied.
    #[error("{0}")]
    Refused(String),
    /// The backend rejects this particular row, because of a constraint or an unsupported character. Nothing was
    /// applied.
    #[error("{0}")]
    Unfit(String),
    /// The row exceeds the backend's size limit.
    #[error("the item needs {bytes} bytes in the backend, which accepts at most {max}")]
    TooLarge {
        /// The size of the row, in bytes.
        bytes: u64,
        /// The backend's limit, in bytes.
        max: u64,
    },
    /// The row exists but cannot be decoded or decrypted.
    #[error("{0}")]
    Unreadable(String),
    /// The backend cannot list its keys.
    #[error("it cannot list its keys")]
    Unlistable,
}

impl Error {
    /// Returns the error for a call that an open circuit breaker rejects. `trouble` is the backend's last error.
    pub fn left_alone(trouble: Option<&str>) -> Self {
        Self::Down(format!("{}; it is tried again shortly", trouble.unwrap_or("it failed")))
    }

    /// Returns true if the backend is unavailable, as opposed to rejecting this call.
    pub const fn is_outage(&self) -> bool {
        matches!(self, Self::Down(_) | Self::Silent(_))
    }
}
