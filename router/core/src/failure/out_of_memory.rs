//! The error for a request that does not fit into the router's memory budget.

use std::fmt;

use super::{Failure, Reason};

/// The router's memory budget is short, and the caller's namespace gets no more of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutOfMemory {
    /// The budget, in bytes.
    pub limit: usize,
}

impl fmt::Display for OutOfMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the router's memory budget of {} bytes (RINGHOLD_ROUTER_MEMORY) is nearly used up, and this namespace holds too much of it",
            self.limit
        )
    }
}

impl From<OutOfMemory> for Failure {
    fn from(error: OutOfMemory) -> Self {
        Self::not_applied(Reason::OutOfMemory(error))
    }
}

impl From<OutOfMemory> for ringhold_commands::Error {
    fn from(error: OutOfMemory) -> Self {
        Failure::from(error).into()
    }
}
