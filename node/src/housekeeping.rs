//! The node's background thread. It applies each new cluster state to the engine, frees expired items, proposes
//! membership changes, finishes abandoned transactions and runs the backends' tasks.
//!
//! Each piece of work is a bounded step under one shard's lock, so reads and writes never wait long for it.

use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use ringhold_engine::{Engine, free_spare_blocks};
use ringhold_model::{cluster::ClusterState, stats::Room};
use tokio::{
    runtime,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    diagnostics::accounting::accounting_warning,
    execution::threads::{END_MAX, blocking},
    filled,
    node::Node,
    proposals, replacement, resolver,
    tiering::{clean, local::Disks, requests::remove_due_fields},
};

/// Interval of the expiry sweep. An expired item is invisible immediately; the sweep only frees its memory.
const SWEEP_EVERY: Duration = Duration::from_millis(100);
/// Interval of the sweep while the evictions for a lowered limit wait for the replicas to catch up.
const EVICT_EVERY: Duration = Duration::from_millis(5);
/// After a step of bulk work, the thread pauses for this many times the step's duration.
const PAUSE_FACTOR: u32 = 3;
/// The longest such pause. A step that took longer was probably preempted.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// The shortest pause between two steps of compression.
const COMPRESS_PAUSE_MIN: Duration = Duration::from_millis(1);
/// Interval at which the node drops the write results that it keeps for the retries of routers that are gone.
const FORGET_EVERY: Duration = Duration::from_secs(60);
/// Interval at which the accounting of memory is checked for underflows.
const ACCOUNTING_EVERY: Duration = Duration::from_secs(5);

/// Retry interval for the ledger (the record of which rows on disk are valid) after it could not be written.
const WRITE_EVERY: Duration = Duration::from_secs(1);

/// Runs the housekeeping on its own runtime until `cancel`. Blocks the calling thread.
pub(crate) fn run(node: &Arc<Node>, cancel: &CancellationToken) -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(run_tasks(node, cancel));
    runtime.shutdown_timeout(END_MAX);
    Ok(())
}

/// Runs the housekeeping on the current runtime until `cancel`. Unfinished work, such as a wait for a disk or a
/// replica, is then dropped, which is as safe as a crash.
pub(crate) async fn run_tasks(node: &Arc<Node>, cancel: &CancellationToken) {
    let tasks = async {
        tokio::join!(
            follow_states(node),
            sweep(node),
            switch_policies(node),
            compress(node),
            watch_accounting(node),
            proposals::run(&node.base, &node.tiering),
            clean(&node.tiering),
            remove_due_fields(&node.tiering),
            node.tiering.keep_renewing_token(),
            close_for_handovers(node),
            resolver::run(node),
            replacement::take_over(&node.base),
            node.base.pace.watch()
        )
    };
    cancel.run_until_cancelled(tasks).await;
}

/// Applies each new cluster state to the engine and publishes the applied index.
async fn follow_states(node: &Arc<Node>) {
    let mut states = node.base.control.watch();
    let mut disks = Disks::new(std::mem::take(&mut *node.tiering.leftovers.lock()));
    let mut previous: Option<Arc<ClusterState>> = None;
    loop {
        drop(node.settings.apply_gate.lock().await);
        let state = states.borrow_and_update().clone();
        node.base.pace.note_activity();
        apply_state(node, &state, &mut disks).await;
        // Before it has an engine, the node may be replaying changes that are long past.
        if node.engine().is_some()
            && let Some(before) = previous.replace(state.clone())
        {
            node.diagnostics.events.note_changes(&before, &state, node.base.clock.now().wall_ms);
        }
        // Retry a failed write of the disk ledger on a timer, because a quiet cluster may not produce a new state for a
        // long time.
        let changed = loop {
            if disks.is_written() {
                break states.changed().await;
            }
            match timeout(WRITE_EVERY, states.changed()).await {
                Ok(changed) => break changed,
                Err(_) => disks.write(&node.tiering).await,
            }
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Applies one cluster state, unless it predates this incarnation's start. The roles in such a state belong to an
/// earlier process, whose memory is lost.
async fn apply_state(node: &Node, state: &Arc<ClusterState>, disks: &mut Disks) {
    let Some(id) = node.base.control.node_id() else { return };
    let mine = node.base.control.incarnation();
    let is_mine = state.nodes.get(&id).is_some_and(|record| mine.is_some() && record.incarnation == mine);
    if !is_mine {
        return;
    }
    if node.engine().is_none() {
        let is_newcomer = node.base.control.boot() == 1 && state.plan.is_some();
        node.base.set_newcomer_obstacle(is_newcomer.then(|| replacement::NOT_ASKED.to_owned()));
    }
    let engine = node.engine_for(state, id);
    node.tiering.stores.apply_state(state, id, engine.applied_index());
    disks.apply_state((&node.tiering, engine), state, id).await;
    engine.apply_view(state, id, node.base.clock.now());
    node.tiering.stores.codec.apply_state(state, engine);
    node.executor.accounts.retain(&node.base.control.state());
    node.base.set_applied_index(state.applied);
    if !node.base.is_filled() && filled::is_filled(state, id) {
        node.base.set_filled();
    }
}

/// Stops granting transaction holds in the ranges that the leader is about to hand over.
async fn close_for_handovers(node: &Node) {
    let close = |ranges: &[_]| node.engine().is_none_or(|engine| engine.close_to_holds(ranges, node.base.clock.now()));
    node.base.control.serve_handovers(close).await;
}

/// Moves records to the eviction lists of a newly configured policy. This can take seconds, so it runs on a blocking
/// thread.
async fn switch_policies(node: &Arc<Node>) {
    loop {
        node.base.pace.next(SWEEP_EVERY).await;
        if node.engine().is_some_and(Engine::is_switching) {
            let moving = node.clone();
            let work = move || Ok(moving.engine().map(Engine::finish_switches));
            // This fails only on a panic, which has already been reported.
            let _ = blocking(&node.executor, work).await;
        }
    }
}

/// Trains dictionaries and compresses stored values with them, on a blocking thread that rests for as long as it works.
async fn compress(node: &Arc<Node>) {
    loop {
        node.base.pace.next(SWEEP_EVERY).await;
        while node.engine().is_some_and(|engine| engine.has_compression_work(node.base.clock.now())) {
            let (working, start) = (node.clone(), tokio::time::Instant::now());
            let work = move || Ok(working.engine().and_then(|engine| engine.compress_some(working.base.clock.now())));
            let Ok(Some(trained)) = blocking(&node.executor, work).await else {
                sleep(start.elapsed().max(COMPRESS_PAUSE_MIN)).await;
                continue;
            };
            let state = node.base.control.state();
            let namespace = state.namespaces.get(&trained.namespace).map(|namespace| namespace.name.as_str());
            let (number, ratio) = (trained.number, (trained.ratio * 10.0).round() / 10.0);
            tracing::info!(namespace, number, ratio, "trained a compression dictionary");
        }
    }
}

/// Logs the first mismatch in the accounting of memory.
async fn watch_accounting(node: &Node) {
    loop {
        sleep(ACCOUNTING_EVERY).await;
        if let Some(warning) = node.engine().and_then(accounting_warning) {
            return tracing::error!("{warning}");
        }
    }
}

async fn sweep(node: &Arc<Node>) {
    let mut forget_at = Instant::now();
    let mut has_warned = false;
    loop {
        if node.engine().is_some_and(Engine::is_waiting_to_evict) {
            sleep(EVICT_EVERY).await;
        } else {
            node.base.pace.next(SWEEP_EVERY).await;
        }
        let Some(engine) = node.engine() else { continue };
        run_steps(node, engine).await;
        free_spare_blocks();
        if node.diagnostics.history.is_due(node.base.clock.now()) {
            let noted = node.clone();
            let note = move || {
                noted.diagnostics.history.note(&noted.base, &noted.diagnostics.times);
                Ok(())
            };
            // This fails only on a panic, which has already been reported.
            let _ = blocking(&node.executor, note).await;
        }
        if !has_warned {
            has_warned = warn_of_item_limit(engine);
        }
        if forget_at.elapsed() >= FORGET_EVERY {
            forget_at = Instant::now();
            engine.forget_silent_routers(node.base.clock.now());
        }
    }
}

/// Runs the engine's background work until none is left. Without pauses, bulk work would take the same lock again and
/// again, and a request for many keys would trail it from shard to shard.
async fn run_steps(node: &Node, engine: &Engine) {
    loop {
        let start = tokio::time::Instant::now();
        if !engine.step(node.base.clock.now()) {
            return;
        }
        if engine.has_bulk_work() {
            sleep((start.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        }
        tokio::task::yield_now().await;
    }
}

/// Logs a warning if the item limit causes evictions although memory is free. Returns whether it logged one, so that
/// the caller warns only once.
fn warn_of_item_limit(engine: &Engine) -> bool {
    let ((items, bytes), (max_items, max_bytes)) = (engine.occupancy(), engine.limits());
    let room = Room { items, bytes, max_items, max_bytes };
    if room.is_short_of_items() {
        tracing::warn!("this node is {room}");
    }
    room.is_short_of_items()
}
