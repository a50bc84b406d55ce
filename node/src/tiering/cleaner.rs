//! Runs the background tasks of the backends, including their health checks and the sweeps for orphaned rows.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures_util::future::{join_all, join3};
use ringhold_backends::{
    error::Error,
    row::{RowKey, Stamp, is_tombstone},
};
use ringhold_engine::{Outcome, Rows};
use ringhold_model::{
    RangeId,
    config::Backend,
    key::key_hash,
    wire::{Action, PointOp},
};
use ringhold_rpc::{Backoff, Deadline};
use tokio::time::MissedTickBehavior;

use super::{
    Tiering, behind,
    folder::Folder,
    index_rebuild::{self, Index},
    local, removals,
    store::Store,
};

/// Interval between health checks of a backend.
const CHECK_EVERY: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before the first sweep of this node's own disks.
const FIRST_SWEEP_AFTER: Duration = Duration::from_secs(5);
/// Minimum pause between two sweeps.
const PAUSE: Duration = Duration::from_secs(1);
const ROWS_MAX: usize = 256;
/// Bounds of the pause before a step of the sweep after a setback is retried, and the number of its attempts.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
const ATTEMPTS: u32 = 8;
/// For this long after a setback, a node also sweeps when it takes over ranges, because their former primary may not
/// have finished. The same holds for ranges whose index was being rebuilt, which a sweep skips.
const TAKEOVER_WATCH: Duration = Duration::from_secs(300);

/// The reason for a sweep.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Routine,
    /// All nodes sweep a server that has only just returned, so each pauses for as long as it works.
    Setback,
}

/// Runs all background tasks of the backends until the future is dropped. Returns immediately if no backend is
/// configured.
pub(crate) async fn clean(tiering: &Tiering) {
    if tiering.stores.all().next().is_none() {
        return;
    }
    let served = tiering.stores.served().map(|(backend, store)| (backend.into(), store));
    let served = served.chain(tiering.stores.journal.iter().map(|journal| (Rows::Journal, journal)));
    let removing = join_all(served.map(|served| removals::run(tiering, served)));
    let behind = tiering.stores.served().filter(|(_, store)| store.is_shared());
    let flushing = join_all(behind.map(|served| behind::run(tiering, served)));
    let rebuilding = tiering.stores.served().filter(|(_, store)| store.can_rebuild_index());
    let rebuilding = join_all(rebuilding.map(|served| index_rebuild::run(tiering, served)));
    let rest = async { tokio::join!(check(tiering), sweep(tiering), local::run(tiering)) };
    tokio::join!(removing, rebuilding, flushing, rest);
}

/// Watches each backend for failures, failovers and setbacks. A backend that hangs does not delay the others.
async fn check(tiering: &Tiering) {
    let stores = tiering.stores.all().chain(&tiering.stores.journal);
    join_all(stores.map(|store| join3(check_health(store), store.driver().watch(), repair(tiering, store)))).await;
}

/// Checks a backend periodically, so that `/health` reports outages and recoveries even without traffic.
async fn check_health(store: &Store) {
    let mut ticks = tokio::time::interval(CHECK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        store.check(CALL_TIMEOUT).await;
    }
}

/// Sweeps a backend after each setback, to remove the rows that have returned while the index still knows better.
async fn repair(tiering: &Tiering, store: &Store) {
    if !store.outlives_nodes() {
        return;
    }
    let (mut swept, mut watch_until) = (BTreeSet::new(), Instant::now());
    loop {
        let taken_over = async {
            while store.is_shared() && Instant::now() < watch_until {
                if !sweepable_ranges(tiering, store).is_subset(&swept) {
                    return;
                }
                if store.is_rebuilding() {
                    watch_until = Instant::now() + TAKEOVER_WATCH;
                }
                tokio::time::sleep(PAUSE).await;
            }
            std::future::pending().await
        };
        let is_new = tokio::select! {
            biased;
            () = store.setbacks.due() => true,
            () = taken_over => false,
        };
        // If an outdated row was the first sign, let the driver notice the restart now, so that one sweep covers both.
        store.check(CALL_TIMEOUT).await;
        let backend = store.backend();
        tracing::info!(%backend, "the backend may have been set back, so its outdated rows are being removed");
        let (mut removed, mut backoff) = (0, Backoff::new(PAUSE, RETRY_PAUSE_MAX));
        loop {
            store.setbacks.begin_sweep(store.driver().setbacks());
            swept = sweepable_ranges(tiering, store);
            if store.restore_ledger(Deadline::after(CALL_TIMEOUT)).await
                && sweep_store(tiering, store, Cause::Setback, &mut removed).await
            {
                break;
            }
            tokio::time::sleep(backoff.pause()).await;
        }
        store.setbacks.end_sweep();
        tracing::info!(%backend, removed, "the sweep after the setback is complete");
        if is_new {
            watch_until = Instant::now() + TAKEOVER_WATCH;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns the ranges that this node leads and whose index is complete, for each backend with rows in `store`.
fn sweepable_ranges(tiering: &Tiering, store: &Store) -> BTreeSet<(Backend, RangeId)> {
    let (state, me) = (tiering.base.control.state(), tiering.base.control.node_id());
    let led = || me.into_iter().flat_map(|me| state.primaries_of(me)).map(|(range, _)| range);
    let mut ranges = BTreeSet::new();
    for (backend, _) in tiering.stores.served().filter(|(_, served)| std::ptr::eq(*served, store)) {
        let index = tiering.engine().and_then(|engine| Index::at(tiering, engine, backend, state.clone()));
        let incomplete = index.map(|index| index.incomplete(led())).unwrap_or_default();
        ranges.extend(led().filter(|range| !incomplete.contains_key(range)).map(|range| (backend, range)));
    }
    ranges
}

/// Sweeps the backends for orphaned rows, which remain when a node fails in the middle of a write or a removal is lost.
///
/// Local disks are swept soon after startup, because the unused rows of the previous incarnation waste space.
async fn sweep(tiering: &Tiering) {
    let mut is_first = true;
    loop {
        let state = tiering.base.control.state();
        let configs = state.configs.values().map(|record| record.config.cleanup_interval);
        let interval = Duration::from_secs(configs.min().unwrap_or(300).max(1));
        let interval = if is_first { interval.min(FIRST_SWEEP_AFTER) } else { interval };
        let asked = async {
            tokio::time::sleep(PAUSE).await;
            tiering.stores.sweep.notified().await;
        };
        let is_asked = tokio::time::timeout(interval, asked).await.is_ok();
        let began = Instant::now();
        let mut removed = 0;
        let is_due = |store: &&Store| is_asked || !is_first || !store.is_shared();
        for store in tiering.stores.all().chain(&tiering.stores.journal).filter(is_due) {
            sweep_store(tiering, store, Cause::Routine, &mut removed).await;
        }
        is_first = false;
        if removed > 0 {
            tracing::info!(
                removed,
                elapsed_ms = began.elapsed().as_millis() as u64,
                "removed orphaned rows from the backend"
            );
        }
    }
}

/// Sweeps one store and adds the number of deleted rows to `removed`. Returns whether all rows were checked.
async fn sweep_store(tiering: &Tiering, store: &Store, cause: Cause, removed: &mut u64) -> bool {
    let lost = |rows| Some((rows, tiering.engine()?.lost_rows(rows)?));
    let lost: Vec<(Rows, u64)> = tiering.stores.rows_in(store).filter_map(lost).collect();
    let mut is_complete = true;
    store.driver().begin_sweep();
    for (&namespace, record) in &tiering.base.control.state().namespaces {
        for (backend, name) in tiering.stores.folders(store, &record.name) {
            let folder = Folder { namespace, backend, name: &name };
            is_complete &= sweep_folder(tiering, store, folder, cause, removed).await.is_some();
        }
    }
    if let Some(engine) = tiering.engine().filter(|_| is_complete) {
        lost.into_iter().for_each(|(rows, lost)| engine.rows_swept(rows, lost));
    }
    store.removed.notify_waiters();
    is_complete
}

/// Sweeps one folder and adds the number of deleted rows to `removed`. Returns `None` if some rows could not be
/// checked; the next sweep starts from the beginning.
async fn sweep_folder(
    tiering: &Tiering,
    store: &Store,
    folder: Folder<'_>,
    cause: Cause,
    removed: &mut u64,
) -> Option<()> {
    let (mut after, mut is_complete) = (None::<String>, true);
    loop {
        let (began, from) = (Instant::now(), after.as_deref());
        let list = || {
            let rows = store.listing.rows(ROWS_MAX);
            store.listing.run(rows, move |deadline| store.scan(folder.name, from, rows, deadline))
        };
        let page = retried(cause, list).await.ok()?;
        let mut rest = &page.rows[..];
        while !rest.is_empty() {
            let sweep = || {
                let rows = &rest[..store.reading.rows(rest.len().min(ROWS_MAX))];
                store.reading.run(rows.len(), move |deadline| async move {
                    let swept = sweep_rows(tiering, store, folder, rows, deadline).await;
                    swept.map(|count| (rows.len(), count)).ok_or(rows.len())
                })
            };
            let swept = retried(cause, sweep).await;
            is_complete &= swept.is_ok();
            let (done, count) = swept.unwrap_or_else(|done| (done, 0));
            (rest, *removed) = (&rest[done..], *removed + count);
        }
        if cause == Cause::Setback && store.is_shared() {
            tokio::time::sleep(began.elapsed().min(PAUSE)).await;
        }
        match page.next {
            Some(next) => after = Some(next),
            None => return is_complete.then_some(()),
        }
    }
}

/// Runs a step of a sweep. It is retried only after a setback, because a routine sweep is repeated anyway.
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

/// Deletes the orphans among `rows` and returns their number, or `None` on an error. In a shared backend, only ranges
/// that this node leads are checked.
async fn sweep_rows(
    tiering: &Tiering,
    store: &Store,
    folder: Folder<'_>,
    rows: &[(Box<str>, Stamp)],
    deadline: Deadline,
) -> Option<u64> {
    if !store.is_shared() {
        return local::sweep_rows(tiering, store, folder, rows, deadline).await;
    }
    // Each call gets the whole time, so that waiting for the keys' locks does not make the backend look slow.
    let time = deadline.remaining();
    let next_deadline = || Deadline::after(time);
    let Folder { namespace, backend, name } = folder;
    let (engine, state) = (tiering.engine()?, tiering.base.control.state());
    let (me, cluster) = (tiering.base.control.node_id()?, tiering.base.control.cluster_id());
    let op = |key: &'_ str| {
        let hash = key_hash(state.hash_seed, namespace, key);
        let record = state.range(state.range_of(hash)).filter(|record| record.primary == Some(me))?;
        Some((hash, record.epoch))
    };
    let mine = rows.iter().filter(|(_, stamp)| stamp.cluster == cluster);
    let mut mine: Vec<_> = mine.filter_map(|(key, stamp)| Some((key, stamp, op(key)?))).collect();
    // Skip the ranges whose stubs are being rebuilt from the backend. Their valid rows may have no stubs yet, and would
    // be mistaken for orphans.
    let ranges = mine.iter().map(|(_, _, (hash, _))| state.range_of(*hash));
    let incomplete =
        Index::at(tiering, engine, backend, state.clone()).map(|index| index.incomplete(ranges)).unwrap_or_default();
    mine.retain(|(_, _, (hash, _))| !incomplete.contains_key(&state.range_of(*hash)));
    // Lock the keys to wait for writes in progress. A write stores its row before its stub, and in between the row
    // would be mistaken for an orphan.
    let _locks = tiering.stores.lock(mine.iter().map(|(_, _, (hash, _))| *hash)).await;
    let ops = mine.iter().map(|&(key, _, (hash, epoch))| PointOp { hash, epoch, key, action: Action::Peek });
    let request = tiering.stores.operations.request(state.applied, (namespace, backend), 0, ops.collect());
    let outcomes = engine.execute(&request, tiering.base.clock.now()).outcomes;
    let is_orphan = |outcome: &Outcome, stamp: &Stamp| match outcome {
        Outcome::Miss => true,
        // The journals may lack the new value, and a crash would then lose the whole item. The flush replaces the row.
        Outcome::Hit(item) if item.block.is_dirty() && engine.defers_rows(namespace) => false,
        Outcome::Hit(item) => item.block.stub().map_or(backend == Backend::Memory, |stub| stamp.number < stub.stamp),
        _ => false,
    };
    let orphans: Vec<(RowKey, Stamp)> = mine
        .iter()
        .zip(&outcomes)
        .filter(|((_, stamp, _), outcome)| is_orphan(outcome, stamp))
        .map(|((key, stamp, _), _)| (RowKey { namespace: name.into(), key: (*key).clone() }, **stamp))
        .collect();
    // A range that is changing its primary, or whose lease has lapsed, cannot say which rows are orphans.
    let are_judged = !outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(fault) if fault.is_retryable()));
    if orphans.is_empty() {
        return are_judged.then_some(0);
    }
    let keys: Vec<RowKey> = orphans.iter().map(|(key, _)| key.clone()).collect();
    let bodies = store.get_each(&keys, next_deadline()).await;
    // Delete neither tombstones, which expire by their own TTL, nor unreadable rows, which a node with the right
    // encryption key may be able to read.
    let is_deletable =
        |body: &Result<Option<Bytes>, _>| matches!(body, Ok(body) if !body.as_deref().is_some_and(is_tombstone));
    let orphans = orphans.into_iter().zip(&bodies).filter(|(_, body)| is_deletable(body));
    let orphans: Vec<(RowKey, Stamp)> = orphans.map(|(row, _)| row).collect();
    let are_known = bodies.iter().all(|body| !body.as_ref().is_err_and(Error::is_outage));
    let removed = if orphans.is_empty() { 0 } else { store.remove(&orphans, next_deadline()).await.ok()? };
    (are_known && are_judged).then_some(removed)
}
