//! Records in the Raft log that a shared backend is in use, before its first row is written (rule C11).
//!
//! Until then the backend has no rows of this cluster, so a lost index is rebuilt without asking it. A server that is
//! configured but has never run therefore fails no invalidation, listing or backup, and raises no alarm.

use ringhold_backends::{Error, Put, Row};
use ringhold_model::{
    cluster::{ClusterState, Command},
    config::{Backend, CacheConfig},
};
use ringhold_rpc::Deadline;

use super::{Store, Tiering, behind};

impl Store {
    /// Returns whether this is a shared backend to which no node had written an item as of `state`.
    pub(super) fn is_unused(&self, state: &ClusterState) -> bool {
        self.is_shared() && state.unused_backends.contains(&self.backend())
    }
}

impl Tiering {
    /// Returns whether a store's outage matters: it has been used, ordinary writes go to it, or writes wait for it.
    pub(crate) fn needs(&self, store: &Store) -> bool {
        let state = self.base.control.state();
        let leads_here = |backend| self.stores.get(backend).is_some_and(|own| own.backend() == store.backend());
        let is_write_store = |config: &CacheConfig| config.strategy.is_in_tiers() && config.backend == Backend::Memory;
        !store.is_unused(&state)
            || state.default_backend == Some(store.backend())
            || (leads_here(Backend::Memory) && state.configs.values().any(|record| is_write_store(&record.config)))
            || behind::queues(self).iter().any(|queue| queue.waiting > 0 && leads_here(queue.backend))
    }

    /// Writes the rows of items to a store that may be shared.
    pub(super) async fn put_items(&self, store: &Store, rows: &[Row], deadline: Deadline) -> Result<Vec<Put>, Error> {
        if !rows.is_empty() && store.is_unused(&self.base.control.state()) {
            Box::pin(self.record_use(store, deadline)).await?;
        }
        store.put(rows, deadline).await
    }

    /// Fails with `Down` whatever the cause, because no row has been sent.
    async fn record_use(&self, store: &Store, deadline: Deadline) -> Result<(), Error> {
        // A write that cannot reach the server must not make the cluster depend on it for good.
        if let Err(error) = store.ping(deadline).await
            && !store.is_partly_down()
        {
            return Err(Error::Down(error.to_string()));
        }
        let control = &self.base.control;
        let record = async {
            let _only_proposer = self.first_use.lock().await;
            if store.is_unused(&control.state()) {
                control.propose(Command::NoteBackendUse { backend: store.backend() }, deadline).await.ok()?;
                control.watch().wait_for(|state| !store.is_unused(state)).await.ok()?;
            }
            Some(())
        };
        let recorded = tokio::time::timeout(deadline.remaining(), record).await.ok().flatten();
        recorded.ok_or_else(|| {
            Error::Down("its first use could not be recorded; check that the cluster has a leader".into())
        })
    }
}
