//! Limits how many scripts of one tenant run in the router at once. Each needs an interpreter of its own, and scripts
//! on the same keys would only abort each other's transactions.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use ringhold_commands::Error;
use ringhold_rpc::Deadline;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of concurrent scripts of one tenant.
const TENANT_RUNS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Slots {
    /// The slots of each tenant that runs a script or waits to.
    tenants: Mutex<HashMap<u64, Weak<Semaphore>>>,
}

impl Slots {
    /// Waits until another script may run. The caller must not hold any key, because the running scripts may be waiting
    /// for that key, which would be a deadlock.
    pub(super) async fn take(&self, tenant: u64, deadline: Deadline) -> Result<OwnedSemaphorePermit, Error> {
        let permit = tokio::time::timeout(deadline.remaining(), self.of(tenant).acquire_owned()).await;
        permit
            .ok()
            .and_then(Result::ok)
            .ok_or(Error::of("LOADING too many scripts are running; this one has not started, try again"))
    }

    fn of(&self, tenant: u64) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock();
        tenants.get(&tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            tenants.retain(|_, slots| slots.strong_count() > 0);
            let slots = Arc::new(Semaphore::new(TENANT_RUNS_MAX));
            tenants.insert(tenant, Arc::downgrade(&slots));
            slots
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_tenant_that_uses_all_its_slots_takes_none_from_another() {
        let (slots, soon) = (Slots::default(), || Deadline::after(Duration::from_secs(1)));
        let mut running = Vec::new();
        for _ in 0..TENANT_RUNS_MAX {
            running.push(slots.take(0, soon()).await.unwrap());
        }
        assert!(slots.take(0, soon()).await.is_err());
        for other in 1..1_000 {
            assert!(slots.take(other, soon()).await.is_ok(), "tenant {other}");
        }
    }
}
