//! The time that the node has spent on each namespace, on its workers and on blocking threads.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId,
    cluster::{ClusterState, Namespace},
};
use ringhold_rpc::fair::Share;

#[derive(Debug, Default)]
pub(crate) struct Accounts(Mutex<BTreeMap<Share, Duration>>);

impl Accounts {
    pub(super) fn add(&self, share: Share, time: Duration) {
        *self.0.lock().entry(share).or_default() += time;
    }

    /// Returns the name and the total time of each namespace that has been used.
    pub(crate) fn report(&self, state: &ClusterState) -> Vec<(String, Duration)> {
        let accounts = self.0.lock();
        let used =
            |(id, namespace): (&_, &Namespace)| Some((namespace.name.clone(), *accounts.get(&Share::from(*id))?));
        state.namespaces.iter().filter_map(used).collect()
    }

    /// Forgets the namespaces that have been removed.
    pub(crate) fn retain(&self, state: &ClusterState) {
        self.0.lock().retain(|share, _| state.namespaces.contains_key(&NamespaceId(share.0)));
    }
}
