//! The background task that scans a backend and indexes the rows of all incomplete ranges.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, stream};
use ringhold_backends::driver::ScanPage;
use ringhold_model::{NamespaceId, config::Backend, key::key_hash, wire::Fault};

use super::{IncompleteRanges, Index, adopt::Key};
use crate::tiering::{Tiering, local::note_tiers, store::Store, stores::fault_of};

/// Poll interval for ranges that were reset.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval at which the index is checked for incomplete ranges while the cluster state is unchanged.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Pause after a failure, which is usually a backend outage or a change of primary.
const PAUSE: Duration = Duration::from_millis(250);
/// Number of attempts for one page or batch before the whole scan restarts.
const ATTEMPTS: u32 = 20;
const NAMES_MAX: usize = 512;
/// Maximum number of rows in one read. It is small because values may be large.
const ROWS_MAX: usize = 32;
/// Maximum number of concurrent reads.
const READS: usize = 4;

pub(super) async fn run(tiering: &Tiering, (backend, store): (Backend, &Store)) {
    let mut last_complete: Option<(u64, Instant)> = None;
    loop {
        tiering.base.next_poll(POLL_INTERVAL).await;
        let lacking_since = tiering.stores.lacking_since();
        let Some(engine) = tiering.engine() else { continue };
        let applied_index = engine.applied_index();
        let Some(index) = Index::of(tiering, engine, backend) else { continue };
        if backend == Backend::Memory && engine.has_tiers() {
            record_tiers(tiering).await;
        }
        // Skip this round until the engine has applied the newest cluster state. A range that has just moved away no
        // longer counts as incomplete here, although the engine may still serve it with missing stubs.
        if index.is_ahead_of_engine(index.ranges()) {
            continue;
        }
        if backend == Backend::Memory {
            index.check_replicas(applied_index);
        }
        // Once the index is complete, check it again only when the cluster state changes, which may reset a range or
        // move one here. Also check it periodically, because the record that marks a range as complete may be evicted.
        if last_complete.is_some_and(|(applied, at)| applied == index.state.applied && at.elapsed() < RECHECK_INTERVAL)
        {
            continue;
        }
        let mut incomplete = index.incomplete(index.ranges());
        let lacks_nothing = index.has_no_rows() || (backend == Backend::Memory && !tiering.stores.may_lack_items());
        if lacks_nothing && !incomplete.is_empty() {
            // No item can be missing, so mark the ranges as complete without scanning the backend. Leave out ranges whose
            // epoch the engine has not applied yet, because that is not known for them.
            incomplete.retain(|_, epoch| epoch.0 <= applied_index);
            index.mark_complete(&incomplete).await;
            continue;
        }
        store.set_rebuilding(backend, !incomplete.is_empty());
        if incomplete.is_empty() {
            if backend == Backend::Memory && index.state.applied >= lacking_since {
                tiering.stores.mark_complete(lacking_since);
            }
            last_complete = Some((index.state.applied, Instant::now()));
            continue;
        }
        let began = Instant::now();
        match index.scan_backend(&incomplete).await {
            Ok(items) => {
                index.mark_complete(&incomplete).await;
                let elapsed_ms = began.elapsed().as_millis() as u64;
                tracing::info!(%backend, items, ranges = incomplete.len(), elapsed_ms, "rebuilt the index from the backend");
            }
            Err(fault) => {
                tracing::debug!(%backend, %fault, "the scan of a backend restarts");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Records in the journal, once, that `memory` has write-through or write-behind items. Returns false if that write
/// fails.
pub(crate) async fn record_tiers(tiering: &Tiering) -> bool {
    let Some(journal) = tiering.stores.journal.as_ref().filter(|_| !tiering.stores.had_tiers()) else { return true };
    let is_noted = note_tiers(journal, tiering.base.control.cluster_id()).await;
    if is_noted {
        tiering.stores.set_had_tiers(true);
    }
    is_noted
}

impl Index<'_> {
    /// Records that no non-primary replica on this node is missing stubs, if that is so. Reads from replicas can then
    /// skip that check.
    ///
    /// `applied_index` must be the engine's, because a range that was reset looks complete until the engine has applied
    /// the reset.
    fn check_replicas(&self, applied_index: u64) {
        let since = self.tiering.stores.replicas_lacking_since();
        let is_current = (1..=applied_index.min(self.state.applied)).contains(&since);
        if is_current && self.incomplete_replicas(self.ranges()).is_empty() {
            self.tiering.stores.mark_replicas_complete(since);
        }
    }

    /// Scans the backend and indexes all items of these ranges. Returns the number of new stubs.
    async fn scan_backend(&self, incomplete: &IncompleteRanges) -> Result<u64, Fault> {
        let mut items = 0;
        // Namespaces that are created during the scan can be skipped, because they have no valid older rows.
        for (&namespace, record) in &self.state.namespaces {
            let (folder, mut after) = (self.folder(&record.name.as_str().into()), None::<String>);
            loop {
                let page = self.page(&folder, after.as_deref()).await?;
                let own = page.rows.iter().filter(|(_, stamp)| stamp.cluster == self.state.cluster);
                let keys = own.map(|(key, _)| (key_hash(self.state.hash_seed, namespace, key), &**key));
                let keys = keys.filter(|(hash, _)| incomplete.contains_key(&self.state.range_of(*hash)));
                // A scan may return a key twice during concurrent writes, so the keys are deduplicated.
                let keys: Vec<Key<'_>> = keys.collect::<BTreeSet<_>>().into_iter().collect();
                let adoptions: Vec<_> =
                    keys.chunks(ROWS_MAX).map(|keys| self.adopt_with_retries(namespace, keys, incomplete)).collect();
                let mut adopted = stream::iter(adoptions).buffer_unordered(READS);
                while let Some(count) = adopted.next().await {
                    items += count?;
                }
                match page.next {
                    Some(next) => after = Some(next),
                    None => break,
                }
            }
        }
        Ok(items)
    }

    async fn page(&self, namespace: &str, after: Option<&str>) -> Result<ScanPage, Fault> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let rows = self.store.listing.rows(NAMES_MAX);
            match self.store.listing.run(rows, |deadline| self.store.scan(namespace, after, rows, deadline)).await {
                Ok(page) => return Ok(page),
                Err(error) if attempts == ATTEMPTS => return Err(fault_of(self.store.backend(), error, false)),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    pub(super) async fn adopt_with_retries(
        &self,
        namespace: NamespaceId,
        mut keys: &[Key<'_>],
        incomplete: &IncompleteRanges,
    ) -> Result<u64, Fault> {
        let (budget, mut attempts, mut items) = (&self.store.reading, 0, 0);
        while !keys.is_empty() {
            attempts += 1;
            let (batch, later) = keys.split_at(budget.rows(keys.len()));
            let locks = self.tiering.stores.lock(batch.iter().map(|(hash, _)| *hash)).await;
            let adopted = budget.run(batch.len(), |deadline| self.adopt(namespace, batch, incomplete, deadline)).await;
            drop(locks);
            match adopted {
                Ok(count) => (keys, attempts, items) = (later, 0, items + count),
                // The ranges have moved to another primary, which runs its own scan, so a retry is pointless.
                Err(Fault::WrongEpoch { .. } | Fault::NotPrimary { .. }) => return adopted,
                Err(_) if attempts == ATTEMPTS => return adopted,
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
        Ok(items)
    }
}
