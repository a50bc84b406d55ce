//! Deletes the rows of removed records in the background.
//!
//! An explicit delete is acknowledged only after its rows are gone. Otherwise the item would come back after a restart
//! of all nodes, when the index is rebuilt from the rows.

use std::{ops::RangeInclusive, time::Duration};

use ringhold_backends::{
    error::Error,
    row::{RowKey, Stamp},
};
use ringhold_engine::{DroppedRow, Engine, RecordLocation, Rows};
use ringhold_model::{NamespaceId, config::Backend, wire::Fault};
use ringhold_rpc::Deadline;

use super::{Tiering, budget::Budget, folder::journal_folder, local, store::Store, stores::fault_of};

/// Poll interval for dropped rows. A request that waits for a removal wakes the task immediately.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause before a failed removal is retried.
const PAUSE: Duration = Duration::from_millis(250);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a slow disk gets to write the successors of the rows that are about to be deleted.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest time by which queued rows delay a clean stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

const ROWS_MAX: usize = 256;

pub(super) async fn run(tiering: &Tiering, (rows, store): (Rows, &Store)) {
    let (backend, budget) = (backend_of(rows), Budget::default());
    loop {
        tokio::select! {
            () = tiering.base.next_poll(POLL_INTERVAL) => {
                // A journal's row also stops being awaited, without a deletion, once it is found to wait for its backend.
                if rows == Rows::Journal {
                    store.removed.notify_waiters();
                }
            }
            () = store.removals(backend).notified() => {}
        }
        let Some(engine) = tiering.engine() else { continue };
        remove(tiering, engine, (rows, store), &budget).await;
    }
}

/// Deletes all queued rows, retrying until the backend succeeds. Failures of memcached are not retried.
async fn remove(tiering: &Tiering, engine: &Engine, (of, store): (Rows, &Store), budget: &Budget) {
    loop {
        let dropped = engine.take_dropped(of, ROWS_MAX);
        if dropped.is_empty() {
            return;
        }
        if !store.is_shared() {
            // A successor's row is written first, so that a crash leaves one of the two. If the disk rejects it, the old row goes
            // all the same, because an outdated value is worse than a miss.
            let locations: Vec<_> = dropped.iter().map(|row| row.location).collect();
            local::write(tiering, engine, &locations, Deadline::after(SUCCESSOR_TIMEOUT)).await;
        }
        // A deleted namespace's name may be in use again, with lower stamps. If a call fails, the sweep takes over.
        let state = tiering.base.control.state();
        let (live, deleted): (Vec<_>, Vec<_>) =
            dropped.iter().partition(|row| state.namespaces.contains_key(&row.location.namespace));
        let deleted: Vec<_> = deleted.into_iter().filter_map(|row| row_key_of(tiering, of, row)).collect();
        for batch in deleted.chunks(budget.rows(ROWS_MAX)) {
            drop(budget.run(batch.len(), |deadline| store.delete_unchanged(batch, deadline)).await);
        }
        // On a local disk, check that no record refers to a write-through or write-behind row before deleting it. This
        // node may have dropped its replica and been filled again since the row was queued. The new record then has the
        // same stamp, and uses the same row.
        let needs_recheck = |row: &&DroppedRow| row.in_tiers && !store.is_shared();
        let to_recheck = live
            .iter()
            .copied()
            .filter(needs_recheck)
            .filter_map(|row| Some((row.location, row_key_of(tiering, of, row)?)));
        let to_recheck: Vec<_> = to_recheck.collect();
        while local::sweep_located(tiering, (of, store), &to_recheck, Deadline::after(CALL_TIMEOUT)).await.is_none() {
            tokio::time::sleep(PAUSE).await;
        }
        let others: Vec<&DroppedRow> = live.iter().copied().filter(|row| !needs_recheck(row)).collect();
        let mut rest = &others[..];
        while !rest.is_empty() {
            let (batch, later) = rest.split_at(budget.rows(rest.len()));
            // Without the row locks, an in-flight write-behind flush could recreate a row after its deletion.
            let locks = tiering.stores.lock_rows(others.iter().map(|row| row.location.hash)).await;
            // A namespace may have been deleted since the last attempt.
            let state = tiering.base.control.state();
            let batch = batch.iter().filter(|row| state.namespaces.contains_key(&row.location.namespace));
            let batch: Vec<(RowKey, Stamp)> = batch.filter_map(|row| row_key_of(tiering, of, row)).collect();
            // Retry until the rows are deleted, except in memcached. Items are never restored from memcached, so a row
            // that stays there is harmless.
            if budget.run(batch.len(), |deadline| store.remove(&batch, deadline)).await.is_ok() {
                rest = later;
                continue;
            }
            if !store.outlives_nodes() {
                break;
            }
            drop(locks);
            tokio::time::sleep(PAUSE).await;
        }
        engine.rows_gone(of, &dropped);
        store.removed.notify_waiters();
        if let Some(journal) = tiering.stores.journal.as_ref().filter(|_| store.is_shared() && engine.has_behind()) {
            journal.removals(backend_of(Rows::Journal)).notify_one();
        }
    }
}

/// Returns the backend whose signal wakes the removal task for `rows`. The write-behind journal uses the signal of
/// `Memory`.
fn backend_of(rows: Rows) -> Backend {
    match rows {
        Rows::Of(backend) => backend,
        Rows::Journal => Backend::Memory,
    }
}

fn row_key_of(tiering: &Tiering, of: Rows, row: &DroppedRow) -> Option<(RowKey, Stamp)> {
    let namespace = tiering.stores.name_of(row.location.namespace, &tiering.base.control.state())?;
    let namespace = match of {
        Rows::Journal => journal_folder(&namespace, row.location.backend),
        Rows::Of(backend) => tiering.stores.folder(&namespace, backend, row.in_tiers),
    };
    let key = RowKey { namespace, key: row.block.key().into() };
    Some((key, Stamp { cluster: tiering.base.control.cluster_id(), number: row.stamp }))
}

/// Waits until the rows of all records that were removed before this call have been deleted.
///
/// # Errors
/// The backend did not delete them before the deadline. The background task keeps retrying.
pub(crate) async fn settled(tiering: &Tiering, rows: impl Into<Rows>, deadline: Deadline) -> Result<(), Fault> {
    let rows = rows.into();
    wait(tiering, rows, deadline, |engine, before| engine.are_rows_gone(rows, before)).await
}

/// Waits briefly until the queued rows are gone from the shared backends that work. The queue does not outlive this process.
pub(crate) async fn drain(tiering: &Tiering) {
    let deadline = Deadline::after(DRAIN_TIMEOUT);
    let works = |store: &Store| store.is_shared() && store.stats().trouble.is_none();
    for (backend, _) in tiering.stores.served().filter(|(_, store)| works(store)) {
        let location = |namespace, hash| RecordLocation { namespace: NamespaceId(namespace), backend, hash };
        let all = location(0, 0)..=location(u64::MAX, u64::MAX);
        let are_gone = |engine: &Engine, before| engine.are_rows_gone_at(backend.into(), &all, before);
        drop(wait(tiering, backend.into(), deadline, are_gone).await);
    }
}

/// Waits for the sweep of a backend that may have forgotten rows of a space, unless that backend is still down.
pub(super) async fn swept(
    tiering: &Tiering,
    (namespace, backend): (NamespaceId, Backend),
    deadline: Deadline,
) -> Result<(), Fault> {
    let has_had_rows = || tiering.engine().is_some_and(|engine| engine.has_had_rows(namespace, backend));
    let store = tiering.stores.get(backend).filter(|store| store.setbacks.has_forgotten_rows() && has_had_rows());
    let Some(store) = store else { return Ok(()) };
    if store.ping(Deadline::after(CALL_TIMEOUT).earlier(deadline)).await.is_err() {
        return Ok(());
    }
    wait(tiering, backend.into(), deadline, |_, _| !store.setbacks.has_forgotten_rows()).await
}

/// Like [`settled`], for the rows of one space, in its backend and in the journal.
pub(crate) async fn settled_in(
    tiering: &Tiering,
    namespace: NamespaceId,
    backend: Backend,
    deadline: Deadline,
) -> Result<(), Fault> {
    if !tiering.engine().is_some_and(|engine| engine.has_had_rows(namespace, backend)) {
        return Ok(());
    }
    let location = |hash| RecordLocation { namespace, backend, hash };
    settled_between(tiering, backend, &[location(0)..=location(u64::MAX)], true, deadline).await
}

/// Like [`settled_in`], for the rows at some locations. `is_removal` says that their records were just removed, so that
/// the rows may be among those that did not fit into the queue.
pub(super) async fn settled_at(
    tiering: &Tiering,
    backend: Backend,
    locations: &[RecordLocation],
    is_removal: bool,
    deadline: Deadline,
) -> Result<(), Fault> {
    // The journal's row of a dirty record hides all older rows, so a write-behind write need not wait for its backend.
    let exposed =
        locations.iter().filter(|location| tiering.engine().is_some_and(|engine| !engine.is_dirty(**location)));
    let exposed: Vec<_> = exposed.map(|location| *location..=*location).collect();
    settled_between(tiering, backend, &exposed, is_removal, deadline).await
}

async fn settled_between(
    tiering: &Tiering,
    backend: Backend,
    spans: &[RangeInclusive<RecordLocation>],
    with_lost: bool,
    deadline: Deadline,
) -> Result<(), Fault> {
    for rows in [backend.into(), Rows::Journal] {
        let are_gone = |engine: &Engine, before| {
            (!with_lost || engine.lost_rows(rows).is_none())
                && spans.iter().all(|span| engine.are_rows_gone_at(rows, span, before))
        };
        wait(tiering, rows, deadline, are_gone).await?;
    }
    Ok(())
}

/// Drives the deletions until `are_gone` holds for the rows that are numbered below its second argument.
async fn wait(
    tiering: &Tiering,
    rows: Rows,
    deadline: Deadline,
    are_gone: impl Fn(&Engine, u64) -> bool,
) -> Result<(), Fault> {
    let (Some(engine), Some(store)) = (tiering.engine(), tiering.stores.store_of(rows)) else { return Ok(()) };
    if !store.outlives_nodes() {
        return Ok(());
    }
    let (before, backend) = (engine.next_dropped(rows), backend_of(rows));
    let gone = async {
        loop {
            let removed = store.removed.notified();
            tokio::pin!(removed);
            removed.as_mut().enable();
            if are_gone(engine, before) {
                return;
            }
            if engine.lost_rows(rows).is_some() {
                tiering.stores.sweep.notify_one();
            }
            store.removals(backend).notify_one();
            removed.await;
        }
    };
    tokio::time::timeout(deadline.remaining(), gone).await.map_err(|_| {
        let why =
            store.check_available().err().unwrap_or_else(|| Error::Silent("it does not remove rows in time".into()));
        fault_of(backend, why, true)
    })
}
