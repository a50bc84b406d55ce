//! Fetches the cluster state from other nodes while this node's Raft is stalled on its disk or hears no leader.
//!
//! A state that any member has applied is committed, so the data plane may use it wherever it comes from. A node keeps
//! its lease only if its state is recent (rule L5), so fetching the state lets it serve while its own log lags.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    NodeId,
    wire::{Channel, Method, WatchReply, WatchRequest},
};
use ringhold_rpc::Deadline;
use tokio::{task::JoinSet, time::timeout};

use crate::{runtime::CALL_MAX, shared::Shared};

/// The interval at which Raft is checked for a stall.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The local Raft counts as stalled if it does not respond within this time. It normally responds within microseconds,
/// unless it is waiting for the disk.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);
/// The time for which a polled node waits for a newer state before it responds.
const WAIT: Duration = Duration::from_millis(500);
/// The most nodes that are polled at once.
const POLLS_MAX: usize = 3;

/// Polls other nodes for a newer state whenever the local Raft is stalled or hears no leader, until cancelled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let cancel = shared.cancel.clone();
    loop {
        tokio::select! {
            () = cancel.cancelled() => break,
            () = shared.pace.next(CHECK_INTERVAL) => {}
        }
        tokio::select! {
            () = cancel.cancelled() => break,
            () = fetch_if_stalled(&shared) => {}
        }
    }
}

async fn fetch_if_stalled(shared: &Shared) {
    // A member that has restarted without ever getting the log may have been removed since.
    let is_member = shared.view.state().is_formed() || (shared.me().registered && shared.me().boot > 1);
    let Some(raft) = shared.raft().filter(|_| is_member) else { return };
    let is_responsive = timeout(RESPONSE_TIMEOUT, raft.with_raft_state(|_| ())).await.is_ok();
    if !is_responsive || !shared.hears_leader() {
        fetch_state(shared).await;
    }
}

/// Publishes the state of another node, if one has a newer state.
pub(crate) async fn fetch_state(shared: &Shared) {
    let state = shared.view.state();
    let me = shared.me().node;
    let others: Vec<NodeId> =
        shared.book.list().into_iter().map(|known| known.node).filter(|id| Some(*id) != me).collect();
    let mut polls = JoinSet::new();
    for id in rand::seq::IteratorRandom::sample(others.into_iter(), &mut rand::rng(), POLLS_MAX) {
        let Some(address) = shared.book.rpc_address(id) else { continue };
        let caller = shared.peers.to(&address, Channel::Control, Some(id));
        let request = WatchRequest { since: state.applied, timeout_ms: WAIT.as_millis() as u32 };
        polls.spawn(async move {
            caller.call_typed::<_, WatchReply>(Method::Watch, &request, Deadline::after(WAIT + CALL_MAX)).await
        });
    }
    while let Some(response) = polls.join_next().await {
        if let Ok(Ok(WatchReply { state: Some(newer), .. })) = response {
            tracing::debug!(
                applied = newer.applied,
                "Raft is stalled on this node; using the cluster state of another node"
            );
            shared.view.publish(Arc::new(*newer));
            return;
        }
    }
}
