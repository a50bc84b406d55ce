//! The current time. The engine reads no clock, so callers pass it in.

/// The current time, which is passed to every call that needs it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock in milliseconds. Deadlines use it, so steps of the wall clock do not affect them.
    pub mono_ms: u64,
    /// The Unix time in milliseconds, for timestamps, statistics and absolute expiry times.
    pub wall_ms: u64,
}
