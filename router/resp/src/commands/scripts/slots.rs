//! Limits how many scripts run in the router at once, because each may use its whole memory budget.

use ringhold_commands::Error;
use ringhold_rpc::Deadline;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The maximum number of concurrent scripts over all tenants.
const RUNS_MAX: usize = 64;
/// The maximum number of concurrent scripts of one tenant, so that it cannot starve the others.
const TENANT_RUNS_MAX: usize = 16;
/// The number of semaphores that enforce `TENANT_RUNS_MAX`. Each tenant is hashed to one of them.
const QUEUES: usize = 256;

#[derive(Debug)]
pub(super) struct Slots {
    all: Semaphore,
    tenants: Vec<Semaphore>,
}

impl Default for Slots {
    fn default() -> Self {
        Self { all: Semaphore::new(RUNS_MAX), tenants: (0..QUEUES).map(|_| Semaphore::new(TENANT_RUNS_MAX)).collect() }
    }
}

impl Slots {
    /// Waits until another script may run. The caller must not hold any key, because the running scripts may be waiting
    /// for that key, which would be a deadlock.
    pub(super) async fn take(&self, tenant: u64, deadline: Deadline) -> Result<[SemaphorePermit<'_>; 2], Error> {
        let both = async {
            Some([self.tenants[tenant as usize % QUEUES].acquire().await.ok()?, self.all.acquire().await.ok()?])
        };
        let permits = tokio::time::timeout(deadline.remaining(), both).await;
        permits
            .ok()
            .flatten()
            .ok_or(Error::of("LOADING too many scripts are running; this one has not started, try again"))
    }
}
