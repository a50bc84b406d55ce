//! Limits the total memory that a router's imports use for large items.
//!
//! The JSON of one structure, such as a hash, can be many times longer than the size limit of other items. The bytes
//! beyond that limit count against the budget only as they arrive, so a client cannot reserve memory that it does not
//! fill.

use ringhold_rpc::Deadline;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::{ApiError, CallKind};

/// The number of bytes per semaphore permit.
const UNIT_BYTES: usize = 1 << 20;
/// The number of permits, which is enough for the JSON of the largest structure.
const UNITS: usize = 256;

/// A router's memory budget for large imported items.
#[derive(Debug)]
pub(crate) struct LargeItemBudget(Semaphore);

impl Default for LargeItemBudget {
    fn default() -> Self {
        Self(Semaphore::new(UNITS))
    }
}

/// The part of the budget that one import holds.
pub(crate) struct Share<'a> {
    budget: &'a LargeItemBudget,
    permits: Vec<SemaphorePermit<'a>>,
}

impl<'a> Share<'a> {
    pub(crate) const fn of(budget: &'a LargeItemBudget) -> Self {
        Self { budget, permits: Vec::new() }
    }

    /// Grows or shrinks the share to `bytes`, waiting until `deadline` for other imports to release memory. An item
    /// larger than the budget uses all of it.
    pub(crate) async fn resize(&mut self, bytes: usize, deadline: Deadline) -> Result<(), ApiError> {
        let units = bytes.div_ceil(UNIT_BYTES).min(UNITS);
        self.permits.truncate(units);
        while self.permits.len() < units {
            let Ok(Ok(permit)) = tokio::time::timeout(deadline.remaining(), self.budget.0.acquire()).await else {
                let detail = "Other imports are using this router's memory for large items; repeat the import";
                return Err(ApiError::unknown(detail, CallKind::Write));
            };
            self.permits.push(permit);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn an_import_gets_only_the_memory_that_others_have_left() {
        let budget = LargeItemBudget::default();
        let (mut first, mut second) = (Share::of(&budget), Share::of(&budget));
        let soon = || Deadline::after(Duration::from_millis(10));
        first.resize(usize::MAX, soon()).await.unwrap();
        second.resize(0, soon()).await.unwrap();
        assert_eq!(second.resize(1, soon()).await.unwrap_err().status(), 503);
        first.resize((UNITS - 1) * UNIT_BYTES, soon()).await.unwrap();
        second.resize(1, soon()).await.unwrap();
    }
}
