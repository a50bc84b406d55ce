//! One pass over all rows of a store. It lists them once, however many namespaces there are.

use std::time::{Duration, Instant};

use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::Rows;
use ringhold_model::{
    cluster::ClusterState,
    key::{OWN_NAMESPACE, key_hash},
};
use ringhold_rpc::{Backoff, Deadline};

use super::{PAUSE, RETRY_PAUSE_MAX, deleted, shared};
use crate::tiering::{
    Store, Tiering,
    folder::{Folder, Owner, Owners},
    local,
};

const ROWS_MAX: usize = 256;
/// Minimum pause before a step of the sweep after a setback is retried, and the number of its attempts.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const ATTEMPTS: u32 = 8;

/// The reason for a sweep.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Routine,
    /// A namespace was deleted. All nodes sweep at once, so they divide its rows in a shared store among them.
    Deletion,
    /// The server has only just returned, so failed steps are retried.
    Setback,
}

pub(super) struct Pass<'a> {
    tiering: &'a Tiering,
    store: &'a Store,
    cause: Cause,
    owners: Owners,
    /// Whether all rows so far were checked.
    is_complete: bool,
}

impl<'a> Pass<'a> {
    pub(super) fn new(tiering: &'a Tiering, store: &'a Store, cause: Cause) -> Self {
        Self { tiering, store, cause, owners: Owners::default(), is_complete: true }
    }

    /// Sweeps the store and adds the number of deleted rows to `removed`. Returns whether all rows were checked.
    pub(super) async fn run(mut self, removed: &mut u64) -> bool {
        let Self { tiering, store, cause, .. } = self;
        // Before that, the node's state may lack namespaces that have rows on its disks.
        tiering.base.wait_until_applied(1).await;
        let (lost, mut after) = (self.lost_rows(store), None::<String>);
        store.driver().begin_sweep();
        let is_complete = loop {
            let (began, from) = (Instant::now(), after.as_deref());
            let list = || {
                let rows = store.listing.rows(ROWS_MAX);
                store.listing.run(rows, move |deadline| store.scan_all(from, rows, deadline))
            };
            let Ok(page) = retried(cause, list).await else { break false };
            *removed += self.sweep_page(page.rows).await;
            let Some(next) = page.next else { break self.is_complete };
            after = Some(next);
            if self.is_paced() {
                tokio::time::sleep(began.elapsed().min(PAUSE)).await;
            }
        };
        if let Some(engine) = tiering.engine().filter(|_| is_complete) {
            lost.into_iter().for_each(|(rows, lost)| engine.rows_swept(rows, lost));
        }
        store.removed.notify_waiters();
        is_complete
    }

    /// Returns the counts of the removals that only a sweep of `store` can complete.
    fn lost_rows(&self, store: &Store) -> Vec<(Rows, u64)> {
        let lost = |rows| Some((rows, self.tiering.engine()?.lost_rows(rows)?));
        self.tiering.stores.rows_in(store).filter_map(lost).collect()
    }

    /// Returns whether the pass pauses for as long as it works. It does not while requests may be waiting for it, or for
    /// the next store's turn, unless its server has only just returned.
    fn is_paced(&self) -> bool {
        let stores = &self.tiering.stores;
        let is_awaited = |store: &Store| store.outlives_nodes() && !self.lost_rows(store).is_empty();
        match self.cause {
            Cause::Setback => self.store.is_shared(),
            Cause::Routine | Cause::Deletion => !stores.all().chain(&stores.journal).any(is_awaited),
        }
    }

    async fn sweep_page(&mut self, mut rows: Vec<(RowKey, Stamp)>) -> u64 {
        // The state is read after the listing, so it knows the namespace of every listed row that this node wrote.
        let state = self.tiering.base.control.state();
        self.owners.update(&self.tiering.stores, self.store, &state);
        // Another cluster may be using a shared store, even the one from which this cluster was recovered.
        rows.retain(|(_, stamp)| stamp.cluster == state.cluster || !self.store.is_shared());
        rows.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        let (mut removed, mut unknown) = (0, Vec::new());
        let folders: Vec<_> = rows.chunk_by(|one, other| one.0.namespace == other.0.namespace).collect();
        for rows in folders {
            match self.owners.of(&rows[0].0.namespace) {
                Owner::Space(folder) => removed += self.sweep_in_batches(Some(folder), rows).await,
                Owner::Unknown => unknown.extend_from_slice(rows),
                Owner::Other => {}
            }
        }
        if self.cause == Cause::Deletion && self.store.is_shared() {
            let count = unknown.len();
            unknown.retain(|(key, _)| self.is_own_share(&state, key));
            // Another node may be down, so a later pass must check that its share is gone too.
            self.is_complete &= unknown.len() == count;
        }
        removed + self.sweep_in_batches(None, &unknown).await
    }

    fn is_own_share(&self, state: &ClusterState, key: &RowKey) -> bool {
        let range = state.range(state.range_of(key_hash(state.hash_seed, OWN_NAMESPACE, &key.key)));
        range.is_some_and(|record| record.primary == self.tiering.base.control.node_id())
    }

    /// Sweeps rows of one folder, or rows whose folders have no known namespace. Returns the number of deleted rows.
    async fn sweep_in_batches(&mut self, folder: Option<Folder>, mut rest: &[(RowKey, Stamp)]) -> u64 {
        let (tiering, store, mut removed) = (self.tiering, self.store, 0);
        while !rest.is_empty() {
            let sweep = || {
                let rows = &rest[..store.reading.rows(rest.len().min(ROWS_MAX))];
                store.reading.run(rows.len(), move |deadline| async move {
                    let swept = sweep_rows(tiering, store, folder, rows, deadline).await;
                    swept.map(|count| (rows.len(), count)).ok_or(rows.len())
                })
            };
            let swept = retried(self.cause, sweep).await;
            self.is_complete &= swept.is_ok();
            let (done, count) = swept.unwrap_or_else(|done| (done, 0));
            (rest, removed) = (&rest[done..], removed + count);
        }
        removed
    }
}

/// Deletes the orphans among `rows` and returns their number, or `None` on an error.
async fn sweep_rows(
    tiering: &Tiering,
    store: &Store,
    folder: Option<Folder>,
    rows: &[(RowKey, Stamp)],
    deadline: Deadline,
) -> Option<u64> {
    match (folder, store.is_shared()) {
        (Some(folder), true) => shared::sweep_rows(tiering, store, folder, rows, deadline).await,
        (Some(folder), false) => local::sweep_rows(tiering, store, folder, rows, deadline).await,
        (None, true) => deleted::sweep_rows(tiering, store, rows, deadline).await,
        // Only this node writes to its disk, so the rows' namespaces cannot be newer than its state.
        (None, false) => store.delete_unchanged(rows, deadline).await.ok(),
    }
}

/// Runs a step of a sweep. It is retried only after a setback, because any other sweep is repeated anyway.
async fn retried<T, E, F: Future<Output = Result<T, E>>>(cause: Cause, step: impl Fn() -> F) -> Result<T, E> {
    let mut backoff = Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
    for _ in 1..if cause == Cause::Setback { ATTEMPTS } else { 1 } {
        if let Ok(done) = step().await {
            return Ok(done);
        }
        tokio::time::sleep(backoff.pause()).await;
    }
    step().await
}
