//! The state poll, which keeps the router's view current. It long-polls one node, and moves to the next if that node
//! fails or knows no leader.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use ringhold_model::{
    ClusterId,
    wire::{Channel, Method, WatchReply, WatchRequest},
};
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
            polled = poll(&view, &callers, address, &seeds) => polled,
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
async fn poll(view: &ViewCell, callers: &Callers, address: &str, seeds: &[String]) -> Result<bool, CallError> {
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
        callers.forget_target(address, None);
        return Ok(false);
    }
    if let Some(first) = reply.state.as_ref().filter(|_| !known.state.is_formed()) {
        let clusters = clusters_of(callers, seeds, address, first.cluster).await;
        view.troubles.record_clusters(&clusters);
        if clusters.len() > 1 {
            return Ok(false);
        }
    }
    let leads = reply.status.leader.is_some();
    view.set_status(reply.status);
    if let Some(state) = reply.state {
        view.offer(*state);
    }
    Ok(leads)
}

/// Groups the seeds that respond by their cluster, given that the one at `asked` belongs to `cluster`. A router keeps its
/// first cluster for good, so it must not choose one of two by chance.
async fn clusters_of<'a>(
    callers: &Callers,
    seeds: &'a [String],
    asked: &'a str,
    cluster: ClusterId,
) -> BTreeMap<ClusterId, Vec<&'a str>> {
    let ask = |seed: &'a String| async move {
        let (caller, request) = (callers.to(seed, Channel::Control, None), WatchRequest { since: 0, timeout_ms: 0 });
        let reply: WatchReply = caller.call_typed(Method::Watch, &request, Deadline::after(POLL_SLACK)).await.ok()?;
        Some((reply.state?.cluster, seed.as_str()))
    };
    let calls: Vec<_> = seeds.iter().filter(|seed| *seed != asked).map(ask).collect();
    let mut found: BTreeSet<_> = join_all(calls).await.into_iter().flatten().collect();
    found.insert((cluster, asked));
    let mut clusters = BTreeMap::<_, Vec<_>>::new();
    for (cluster, seed) in found.into_iter().filter(|(cluster, _)| *cluster != ClusterId(0)) {
        clusters.entry(cluster).or_default().push(seed);
    }
    clusters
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
