//! States that others have applied, while this node's own Raft stands still: it waits for the disk, or hears no leader.
//!
//! What one member has applied is committed, so the data plane may act by it wherever it comes from. It is the node's log that lags,
//! not its right to serve.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{Channel, Method, WatchReply, WatchRequest},
};
use ringhold_rpc::Deadline;
use tokio::{task::JoinSet, time::timeout};

use crate::{runtime::CALL_MAX, shared::Shared};

/// Between looks whether Raft moves.
const LOOK: Duration = Duration::from_millis(100);
/// It answers within microseconds, unless it waits for the disk.
const ANSWER_MAX: Duration = Duration::from_millis(200);
/// How long others wait for a newer state before they answer.
const WAIT: Duration = Duration::from_millis(500);
/// Members that are asked at the same time.
const ASKED_MAX: usize = 3;

/// Borrows states whenever it has to, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let cancel = shared.cancel.clone();
    loop {
        tokio::select! {
            () = cancel.cancelled() => break,
            () = shared.pace.next(LOOK) => {}
        }
        tokio::select! {
            () = cancel.cancelled() => break,
            () = look(&shared) => {}
        }
    }
}

async fn look(shared: &Shared) {
    let Some(raft) = shared.raft().filter(|_| shared.view.state().is_formed()) else { return };
    let moves = timeout(ANSWER_MAX, raft.with_raft_state(|_| ())).await.is_ok();
    if !moves || !shared.hears_leader() {
        ask(shared).await;
    }
}

async fn ask(shared: &Shared) {
    let state = shared.view.state();
    let me = shared.me().node;
    let others: Vec<NodeId> =
        shared.book.list().into_iter().map(|known| known.node).filter(|id| Some(*id) != me).collect();
    let mut asked = JoinSet::new();
    for id in rand::seq::IteratorRandom::choose_multiple(others.into_iter(), &mut rand::rng(), ASKED_MAX) {
        let Some(address) = shared.book.rpc_address(id) else { continue };
        let caller = shared.peers.to(&address, Channel::Control, Some(id));
        let request = WatchRequest { since: state.applied, timeout_ms: WAIT.as_millis() as u32 };
        asked.spawn(async move {
            caller.call_typed::<_, WatchReply>(Method::Watch, &request, Deadline::after(WAIT + CALL_MAX)).await
        });
    }
    while let Some(answer) = asked.join_next().await {
        if let Ok(Ok(WatchReply { state: Some(newer), .. })) = answer {
            tracing::debug!(
                applied = newer.applied,
                "Raft is stalled on this node; using the cluster state of another node"
            );
            shared.view.publish(Arc::new(*newer));
            return;
        }
    }
}
