//! Nodes announce their addresses to each other, outside Raft.
//!
//! The cluster state holds every node's addresses. But a node that restarts at a new address can update the state only
//! through the leader, and the leader can reach it only at the new address. Announcements break that cycle.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
    time::Duration,
};

use rand::seq::IteratorRandom;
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
/// With more peers than this, a round reaches only some. Each response lists all nodes, so the cost of asking all would grow with the
/// cube of the cluster's size.
const ALL_PEERS_MAX: usize = 12;
/// The number of peers that such a round draws at random.
const DRAWN_PEERS: usize = 4;
/// The longest pause between early announcements, in multiples of [`UNREADY_INTERVAL`]. The leader waits 5 s for one.
const EARLY_PAUSES_MAX: usize = 10;

/// Announces this node to its peers periodically, until cancelled. It announces more often while the node is not ready.
pub(crate) async fn keep_announcing(shared: Arc<Shared>) {
    let (mut warned, mut is_first) = (BTreeSet::new(), true);
    loop {
        let pause = if shared.is_ready() { shared.settings.timings.announce } else { UNREADY_INTERVAL };
        tokio::select! {
            () = shared.cancel.cancelled() => break,
            () = tokio::time::sleep_until(shared.pace.next_multiple(pause)) => {}
        }
        if shared.own_address_entry().is_some() {
            let mut foreign = Vec::new();
            let all = peers(&shared);
            let round = if mem::take(&mut is_first) { all } else { choose(all, &essential_peers(&shared)) };
            for (address, reply) in announce_to(&shared, &round).await {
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

/// Returns the peers that every round must reach: the leader, the voters, some seeds, and those about which this node warns.
fn essential_peers(shared: &Shared) -> BTreeSet<String> {
    let status = &shared.published_status().status;
    let voters = status.voters.iter().chain(&status.leader).filter_map(|node| shared.book.rpc_address(*node));
    let mut essential: BTreeSet<_> = voters.collect();
    // After a restart of all nodes, only the configured addresses may still be right.
    if !shared.is_ready() {
        essential
            .extend(configured_addresses(shared).iter().sample(&mut rand::rng(), DRAWN_PEERS).into_iter().cloned());
    }
    essential.extend(shared.diagnosis.foreign_peers.lock().iter().cloned());
    essential.extend(shared.diagnosis.mismatches.lock().keys().cloned());
    essential
}

/// Chooses the peers of one round.
fn choose(all: Vec<String>, essential: &BTreeSet<String>) -> Vec<String> {
    if all.len() <= ALL_PEERS_MAX {
        return all;
    }
    let (mut chosen, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|address| essential.contains(address));
    chosen.extend(others.into_iter().sample(&mut rand::rng(), DRAWN_PEERS));
    chosen
}

/// Announces this node to its peers until the future is dropped. A node does that before it runs, so
/// that no other node takes its place while it reads its disks at a new address.
pub(crate) async fn announce_early<T>(shared: &Shared, callers: Callers) -> T {
    let request = AnnounceRequest { cluster: shared.me().cluster, me: shared.own_address_entry() };
    let mut pause = UNREADY_INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        let (mut calls, all) = (JoinSet::new(), peers(shared));
        // The voters are not known yet, so a large cluster gets fewer rounds instead of smaller ones.
        pause = UNREADY_INTERVAL * all.len().div_ceil(ALL_PEERS_MAX).clamp(1, EARLY_PAUSES_MAX) as u32;
        for address in all {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_reaches_all_of_a_small_cluster_and_the_essential_peers_of_a_large_one() {
        let addresses = |count| Vec::from_iter((0..count).map(|number| format!("node-{number}")));
        let essential = ["node-7", "removed"].map(String::from).into();
        assert_eq!(choose(addresses(ALL_PEERS_MAX), &essential), addresses(ALL_PEERS_MAX));
        let round = choose(addresses(100), &essential);
        assert_eq!((round.len(), round[0].as_str()), (1 + DRAWN_PEERS, "node-7"));
    }
}
