//! The time as the engine is told it.

/// The time, given to every call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic milliseconds; deadlines are kept by them, so clock steps change nothing.
    pub mono_ms: u64,
    /// Wall clock, milliseconds since 1970; only shown.
    pub wall_ms: u64,
}
