//! Runs the background tasks of the backends, including their health checks and the sweeps for orphaned rows.
//!
//! Reading order: this file → `schedule` → `pass` → `shared` → `deleted`.

mod deleted;
mod pass;
mod schedule;
mod shared;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use futures_util::future::{join_all, join4};
use ringhold_engine::Rows;
use ringhold_model::{RangeId, config::Backend};
use ringhold_rpc::{Backoff, Deadline};
use tokio::time::MissedTickBehavior;

use self::pass::{Cause, Pass};
use super::{
    Tiering, behind,
    index_rebuild::{self, Index},
    local, removals,
    store::Store,
};

/// Interval between health checks of a backend.
const CHECK_EVERY: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum pause between two sweeps.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum pause before the sweep after a setback, or one of its steps, is retried.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// For this long after a setback, a node also sweeps when it takes over ranges, because their former primary may not
/// have finished. The same holds for ranges whose index was being rebuilt, which a sweep skips.
const TAKEOVER_WATCH: Duration = Duration::from_secs(300);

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
    let rest = async { tokio::join!(check(tiering), schedule::run(tiering), local::run(tiering)) };
    tokio::join!(removing, rebuilding, flushing, rest);
}

/// Watches each backend for failures, failovers and setbacks. A backend that hangs does not delay the others.
async fn check(tiering: &Tiering) {
    let stores = tiering.stores.all().chain(&tiering.stores.journal);
    let watch = |store| {
        join4(check_health(store), store.driver().watch(), repair(tiering, store), sweep_after_outage(tiering, store))
    };
    join_all(stores.map(watch)).await;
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

/// Sweeps a shared backend that is down when this node starts, as soon as it is back. The node's previous run may have
/// ended with rows of evicted items in its deletion queue, and so may those of all other replicas.
async fn sweep_after_outage(tiering: &Tiering, store: &Store) {
    if !store.is_shared() || !store.outlives_nodes() || store.ping(Deadline::after(CALL_TIMEOUT)).await.is_ok() {
        return;
    }
    tiering.base.wait_until_applied(1).await;
    if store.is_unused(&tiering.base.control.state()) {
        return;
    }
    store.setbacks.set_forgotten_rows(true);
    let (mut removed, mut backoff) = (0, Backoff::new(PAUSE / 4, CHECK_EVERY));
    while !Pass::new(tiering, store, Cause::Routine).run(&mut removed).await {
        tokio::time::sleep(backoff.pause()).await;
    }
    store.setbacks.set_forgotten_rows(false);
    store.removed.notify_waiters();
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
        tracing::info!(%backend, "the backend may have reverted to older data, so its outdated rows are being removed");
        let (mut removed, mut backoff) = (0, Backoff::new(PAUSE, RETRY_PAUSE_MAX));
        loop {
            store.setbacks.begin_sweep(store.driver().setbacks());
            swept = sweepable_ranges(tiering, store);
            if store.restore_ledger(Deadline::after(CALL_TIMEOUT)).await
                && Pass::new(tiering, store, Cause::Setback).run(&mut removed).await
            {
                break;
            }
            tokio::time::sleep(backoff.pause()).await;
        }
        store.setbacks.end_sweep();
        tracing::info!(%backend, removed, "finished removing outdated rows from the backend");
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
