//! Nodes announce their addresses to each other, outside Raft.
//!
//! The cluster state holds every node's addresses. But a node that restarts at a new address can update the state only
//! through the leader, and the leader can reach it only at the new address. Announcements break that cycle.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use ringhold_model::{
    ClusterId, FeatureLevel,
    wire::{AnnounceReply, AnnounceRequest, Channel, Method},
};
use ringhold_rpc::{Callers, Deadline, tls::mismatch_of};
use tokio::task::JoinSet;

use crate::{leasing::now_ms, options::Formation, shared::Shared};

/// The timeout of an announcement to one peer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// The interval between announcements while this node is not ready.
const UNREADY_INTERVAL: Duration = Duration::from_millis(200);

/// Announces this node to its peers periodically, until cancelled. It announces more often while the node is not ready.
pub(crate) async fn keep_announcing(shared: Arc<Shared>) {
    let mut warned = BTreeSet::new();
    loop {
        let pause = if shared.is_ready() { shared.settings.timings.announce } else { UNREADY_INTERVAL };
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = tokio::time::sleep_until(shared.pace.next_multiple(pause)) => {}
        }
        if shared.own_address_entry().is_some() {
            let mut foreign = Vec::new();
            for (address, reply) in announce_to(&shared, &peers(&shared)).await {
                if reply.is_none_or(|reply| [ClusterId(0), shared.me().cluster].contains(&reply.cluster)) {
                    continue;
                }
                if warned.insert(address.clone()) {
                    tracing::warn!(
                        address,
                        "a peer belongs to another cluster, and is ignored; check RINGHOLD_SEEDS, RINGHOLD_JOIN and that peer's data folder"
                    );
                }
                foreign.extend(configured_addresses(&shared).contains(&address).then_some(address));
            }
            *shared.diagnosis.foreign_peers.lock() = foreign;
        }
    }
}

/// Announces this node to its peers until the future is dropped. A node does that before it runs, so
/// that no other node takes its place while it reads its disks at a new address.
pub(crate) async fn announce_early<T>(shared: &Shared, callers: Callers) -> T {
    let request = AnnounceRequest { cluster: shared.me().cluster, me: shared.own_address_entry() };
    loop {
        tokio::time::sleep(UNREADY_INTERVAL).await;
        let mut calls = JoinSet::new();
        for address in peers(shared) {
            let (caller, request) = (callers.to(&address, Channel::Control, None), request.clone());
            calls.spawn(async move {
                caller.call_encoded(Method::Announce, &request, Deadline::after(RESPONSE_TIMEOUT)).await
            });
        }
        // A peer that is down gets the announcement of a later round.
        while calls.join_next().await.is_some() {}
    }
}

/// Announces this node to all `addresses` concurrently, and returns their responses sorted by address. The address
/// books of peers in the same cluster are merged into this node's.
pub(crate) async fn announce_to(shared: &Arc<Shared>, addresses: &[String]) -> Vec<(String, Option<AnnounceReply>)> {
    let mut calls = JoinSet::new();
    for address in addresses {
        let (shared, address) = (Arc::clone(shared), address.clone());
        calls.spawn(async move {
            let request = AnnounceRequest { cluster: shared.me().cluster, me: shared.own_address_entry() };
            let caller = shared.anonymous_peers.to(&address, Channel::Control, None);
            let sent_ms = now_ms();
            let reply = caller
                .call_typed::<_, AnnounceReply>(Method::Announce, &request, Deadline::after(RESPONSE_TIMEOUT))
                .await;
            if let Some(peer) = reply.as_ref().ok().and_then(|reply| reply.node) {
                shared.election.record_response(peer, sent_ms);
            }
            (address, reply)
        });
    }
    let (mut responses, mut mismatches) = (Vec::new(), BTreeMap::new());
    while let Some(response) = calls.join_next().await {
        let Ok((address, reply)) = response else { continue };
        mismatches.extend(reply.as_ref().err().and_then(mismatch_of).map(|why| (address.clone(), why.to_owned())));
        responses.push((address, reply.ok()));
    }
    shared.diagnosis.record_mismatches(mismatches, !shared.is_ready());
    let me = shared.me();
    for (_, reply) in &responses {
        if let Some(reply) = reply.as_ref().filter(|reply| reply.cluster == me.cluster) {
            shared.learn(reply.book.iter().filter(|known| Some(known.node) != me.node).cloned());
        }
    }
    responses.sort_by(|left, right| left.0.cmp(&right.0));
    responses
}

/// Handles a peer's announcement, and builds the response with this node's address book.
pub(crate) fn respond(shared: &Shared, request: AnnounceRequest, level: FeatureLevel) -> AnnounceReply {
    let me = shared.me();
    if !shared.is_member() {
        return AnnounceReply { cluster: ClusterId(0), node: None, leader: None, book: Vec::new() };
    }
    if request.cluster == me.cluster {
        if let Some(peer) = &request.me {
            shared.note_release(&peer.addresses.rpc, level);
        }
        shared.learn(request.me.filter(|known| Some(known.node) != me.node));
    }
    let mut book = shared.book.list();
    book.retain(|known| Some(known.node) != me.node);
    book.extend(shared.own_address_entry());
    AnnounceReply { cluster: me.cluster, node: me.node, leader: shared.published_status().status.leader, book }
}

/// Returns the configured seeds or join addresses.
fn configured_addresses(shared: &Shared) -> &[String] {
    match &shared.settings.formation {
        Formation::Alone => &[],
        Formation::Seeds(addresses) | Formation::Join(addresses) => addresses,
    }
}

/// Returns the addresses to announce to: all in the address book and all configured ones, except this node's own.
pub(crate) fn peers(shared: &Shared) -> Vec<String> {
    let known = shared.book.list().into_iter().map(|known| known.addresses.rpc);
    let all: BTreeSet<String> = known.chain(configured_addresses(shared).iter().cloned()).collect();
    all.into_iter().filter(|address| !address.is_empty() && *address != shared.addresses.rpc).collect()
}
