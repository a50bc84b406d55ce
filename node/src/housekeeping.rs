//! The node's housekeeping, on a thread of its own: act by each new state, free what is due, propose what copies need.
//!
//! Every piece of work is a bounded step under one shard's lock, so that reads and writes never wait long for it.

use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use ringhold_engine::{Engine, free_spare_blocks};
use ringhold_model::{cluster::ClusterState, stats::Room};
use tokio::{runtime, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    filled, proposals,
    rpc::{Node, blocking},
    tiering::{clean, local::Disks},
};

/// How often due items are looked for. What has expired is invisible at once; this only frees its memory.
const SWEEP_EVERY: Duration = Duration::from_millis(100);
/// How often the remembered results of routers that are gone are let go.
const FORGET_EVERY: Duration = Duration::from_secs(60);
/// How often a disk is asked again that did not take which ranges this node holds.
const WRITE_EVERY: Duration = Duration::from_secs(1);

/// How long a call to a disk that hangs keeps a node from ending.
pub(crate) const END_MAX: Duration = Duration::from_secs(1);

/// Runs until `cancel`.
pub(crate) fn run(node: &Arc<Node>, cancel: &CancellationToken) -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(keep(node, cancel));
    runtime.shutdown_timeout(END_MAX);
    Ok(())
}

/// The same, on the runtime that polls it. What is under way at the end is dropped wherever it waits: for a disk, or for copies whose
/// links are gone by then. After a crash it would be no different.
pub(crate) async fn keep(node: &Arc<Node>, cancel: &CancellationToken) {
    let keeping = async {
        tokio::join!(
            follow(node),
            sweep(node),
            switch(node),
            proposals::fulfil(node),
            clean(node),
            close(node),
            node.pace.watch()
        )
    };
    cancel.run_until_cancelled(keeping).await;
}

/// Makes the engine act by each new state and says so.
async fn follow(node: &Arc<Node>) {
    let mut states = node.control.watch();
    let mut disks = Disks::new(std::mem::take(&mut *node.leftovers.lock()));
    loop {
        drop(node.apply_gate.lock().await);
        let state = states.borrow_and_update().clone();
        node.pace.note_activity();
        act(node, &state, &mut disks).await;
        // A quiet cluster has no other state for long.
        let changed = loop {
            if disks.is_written() {
                break states.changed().await;
            }
            match timeout(WRITE_EVERY, states.changed()).await {
                Ok(changed) => break changed,
                Err(_) => disks.write(node).await,
            }
        };
        if changed.is_err() {
            return;
        }
    }
}

/// A node takes no role before its own start of this run is part of the state: what the state gives to its id until then
/// belongs to a former process, whose memory is lost.
async fn act(node: &Node, state: &Arc<ClusterState>, disks: &mut Disks) {
    let Some(id) = node.control.node_id() else { return };
    let mine = node.control.incarnation();
    let is_mine = state.nodes.get(&id).is_some_and(|record| mine.is_some() && record.incarnation == mine);
    if !is_mine {
        return;
    }
    let engine = node.engine_for(state.range_bits);
    node.stores.follow(state, id, engine.applied_index());
    disks.follow((node, engine), state, id).await;
    engine.apply_view(state, id, node.clock.now());
    node.stores.forms.follow(state, engine);
    node.set_applied_index(state.applied);
    if !node.is_filled() && filled::is_filled(state, id) {
        node.set_filled();
    }
}

/// Closes ranges to new holds when the leader is about to hand them over.
async fn close(node: &Node) {
    let close = |ranges: &[_]| node.engine().is_none_or(|engine| engine.close_to_holds(ranges, node.clock.now()));
    node.control.serve_handovers(close).await;
}

/// Moves records to the lists of a new config, on a thread of its own: the others of this one would wait for seconds.
async fn switch(node: &Arc<Node>) {
    loop {
        node.pace.next(SWEEP_EVERY).await;
        if node.engine().is_some_and(Engine::is_switching) {
            let moving = node.clone();
            let work = move || Ok(moving.engine().map(Engine::finish_switches));
            // Fails only by a panic, which was reported where it happened.
            let _ = blocking(node, work).await;
        }
    }
}

async fn sweep(node: &Arc<Node>) {
    let mut forget_at = Instant::now();
    let mut is_told = false;
    loop {
        node.pace.next(SWEEP_EVERY).await;
        let Some(engine) = node.engine() else { continue };
        while engine.step(node.clock.now()) {
            tokio::task::yield_now().await;
        }
        free_spare_blocks();
        if node.history.is_due(node.clock.now()) {
            let noted = node.clone();
            let note = move || {
                noted.history.note(&noted);
                Ok(())
            };
            // Fails only by a panic, which was reported where it happened.
            let _ = blocking(node, note).await;
        }
        if !is_told {
            is_told = tell_of_room(engine);
        }
        if forget_at.elapsed() >= FORGET_EVERY {
            forget_at = Instant::now();
            engine.forget_silent_routers(node.clock.now());
        }
    }
}

/// Says that items go although there is memory for them, if it is so. Once is enough: it is nothing that passes.
fn tell_of_room(engine: &Engine) -> bool {
    let ((items, bytes), (max_items, max_bytes)) = (engine.held(), engine.limits());
    let room = Room { items, bytes, max_items, max_bytes };
    if room.is_short_of_items() {
        tracing::warn!("this node is {room}");
    }
    room.is_short_of_items()
}
