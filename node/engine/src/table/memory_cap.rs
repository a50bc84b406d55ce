//! The bound that a node's container puts on `max_memory`.

/// The highest `max_memory` that a node accepts, and the limit that it uses in place of a higher one.
#[derive(Clone, Copy, Debug)]
pub struct MemoryCap {
    accepted: u64,
    fallback: u64,
}

impl MemoryCap {
    /// Creates a cap from two numbers of bytes.
    pub const fn new(accepted: u64, fallback: u64) -> Self {
        Self { accepted, fallback }
    }

    /// Returns the limit to use if `max_memory` is too high, or 0 for unlimited.
    pub fn lowered(self, max_memory: u64) -> Option<u64> {
        (!(1..=self.accepted).contains(&max_memory)).then_some(self.fallback)
    }

    /// Returns the most bytes that may be loaded under this `max_memory`.
    pub(crate) fn loadable(self, max_memory: u64) -> u64 {
        self.lowered(max_memory).unwrap_or(self.accepted)
    }
}
