//! The state poll, which keeps the router's view current. It long-polls one node, and moves to the next if that node
//! fails or knows no leader.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use ringhold_model::wire::{Channel, Method, WatchReply, WatchRequest};
use ringhold_rpc::{Backoff, CallError, Callers, CallersOptions, Deadline};
use tokio_util::sync::CancellationToken;

use crate::cache::ViewCell;

/// How long a node keeps a poll open if the state does not change.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// The time that is added to `POLL_WAIT` to get the call's timeout. It is short, so that an isolated node cannot hide a
/// failover from this router for long.
const POLL_SLACK: Duration = Duration::from_millis(1_000);

/// Polls the cluster state into `view` until `cancel` is triggered. `seeds` are the RPC addresses of some nodes. Once
/// the cluster is known, its other nodes are used too.
pub async fn poll_state(view: ViewCell, callers: Callers, seeds: Arc<[String]>, cancel: CancellationToken) {
    let mut turn = 0_usize;
    let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
    // Each distinct error is logged only once per outage.
    let mut reported = BTreeSet::new();
    while !cancel.is_cancelled() {
        let addresses = addresses(&view, &seeds);
        let address = &addresses[turn % addresses.len()];
        let polled = tokio::select! {
            () = cancel.cancelled() => return,
            polled = poll(&view, &callers, address) => polled,
        };
        if view.load().index() == 0 && polled != Ok(true) {
            cancel.run_until_cancelled(view.troubles.record(&callers, address, polled.as_ref().err())).await;
        }
        match polled {
            Ok(true) => {
                backoff.reset();
                if !std::mem::take(&mut reported).is_empty() {
                    tracing::info!(%address, "the cluster is reachable again");
                }
                continue;
            }
            Ok(false) => tracing::debug!(%address, "the node knows no leader; asking another"),
            Err(error) => {
                tracing::debug!(%address, %error, "could not watch the cluster at this node");
                if turn + 1 >= addresses.len() && reported.insert(error.to_string()) {
                    tracing::warn!(%address, %error, "no node provides the cluster's state; retrying");
                }
            }
        }
        turn += 1;
        if turn.is_multiple_of(addresses.len()) {
            tokio::select! {
                () = cancel.cancelled() => return,
                () = tokio::time::sleep(backoff.pause()) => {}
            }
        }
    }
}

/// Polls one node once. Returns `false` if the node knows no leader, in which case its state may be outdated.
async fn poll(view: &ViewCell, callers: &Callers, address: &str) -> Result<bool, CallError> {
    let known = view.load_full();
    // While no leader is known, skip the long poll, because another node may have newer information.
    let has_leader = view.status().leader.is_some();
    let wait = if has_leader { POLL_WAIT } else { Duration::ZERO };
    let request = WatchRequest { since: known.index(), timeout_ms: wait.as_millis() as u32 };
    callers.identify(CallersOptions { cluster: known.state.cluster, from: None });
    let caller = callers.to(address, Channel::Control, None);
    let reply: WatchReply = match caller.call_typed(Method::Watch, &request, Deadline::after(wait + POLL_SLACK)).await {
        Ok(reply) => reply,
        Err(error) => {
            view.set_status(ringhold_model::wire::NodeStatus::default());
            return Err(error);
        }
    };
    if known.state.is_formed() && caller.welcome().is_some_and(|welcome| welcome.cluster != known.state.cluster) {
        // The node belonged to no cluster when this connection was opened, and may have joined a different cluster
        // since. Reconnect, so that the handshake checks its cluster id again.
        callers.forget(address);
        return Ok(false);
    }
    let leads = reply.status.leader.is_some();
    view.set_status(reply.status);
    if let Some(state) = reply.state {
        view.offer(*state);
    }
    Ok(leads)
}

/// Returns the addresses of the view's active nodes, followed by the remaining seeds.
fn addresses(view: &ViewCell, seeds: &[String]) -> Vec<String> {
    let view = view.load();
    let mut addresses: Vec<String> =
        view.active_nodes().filter_map(|node| view.address(node)).map(str::to_owned).collect();
    for seed in seeds {
        if !addresses.contains(seed) {
            addresses.push(seed.clone());
        }
    }
    addresses
}
