//! The time that the node has spent on each namespace, on its workers and on blocking threads.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Namespace},
    stats::Rates,
};
use ringhold_rpc::fair::{Share, now_ns};

/// The nanoseconds of each share.
#[derive(Debug, Default)]
pub(crate) struct Accounts(Mutex<BTreeMap<Share, Rates<1>>>);

impl Accounts {
    pub(crate) fn add(&self, share: Share, time: Duration) {
        self.0.lock().entry(share).or_default().add([time.as_nanos() as u64], now_ns() / 1_000_000);
    }

    /// Returns the microseconds per second that each namespace has recently used.
    pub(crate) fn recent_load(&self) -> Vec<(NamespaceId, u64)> {
        let now_ms = now_ns() / 1_000_000;
        let load =
            |(share, time): (&Share, &Rates<1>)| (NamespaceId(share.0), time.per_second(now_ms)[0] as u64 / 1_000);
        self.0.lock().iter().map(load).filter(|(_, load)| *load > 0).collect()
    }

    /// Returns the name and the total time of each namespace that has been used.
    pub(crate) fn report(&self, state: &ClusterState) -> Vec<(String, Duration)> {
        let accounts = self.0.lock();
        let used = |(id, namespace): (&_, &Namespace)| {
            Some((namespace.name.clone(), Duration::from_nanos(accounts.get(&Share::from(*id))?.totals()[0])))
        };
        state.namespaces.iter().filter_map(used).collect()
    }

    /// Forgets the namespaces that have been removed.
    pub(crate) fn retain(&self, state: &ClusterState) {
        self.0.lock().retain(|share, _| state.namespaces.contains_key(&NamespaceId(share.0)));
    }
}
