//! Probes the router's links to the nodes, and makes it step aside while other routers have better ones (decision 45).

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    wire::{Channel, ProbeReply, RouterReach, decode},
};
use ringhold_rpc::{Caller, Callers, CallersOptions, Probes, Ticks};

use crate::shared::Shared;

/// The number of consecutive rounds in which the nodes must agree. Routers notice a node's crash or return in different
/// rounds, and a router with a better claim must be seen by the others before it takes their place.
const ROUNDS_MIN: u32 = 3;

/// The number of rounds after which the router asks for the nodes' time again.
const TIME_EVERY: u32 = 10;

/// Probes all nodes periodically, and follows their time. It never completes.
pub async fn probe_nodes(shared: &Shared, callers: Callers) {
    shared.view.newer_than(0).await;
    let (ticks, probes) = (Ticks::default(), shared.view.probes());
    let (mut report, mut agreed_rounds) = (None::<RouterReach>, 0_u32);
    let mut time_due_in = 0_u32;
    loop {
        let view = shared.view.load_full();
        callers.identify(CallersOptions { cluster: view.state.cluster, from: None });
        let caller = |node| Some((node, callers.to(view.address(node)?, Channel::Control, Some(node))));
        let nodes: BTreeMap<_, _> = view.active_nodes().filter_map(caller).collect();
        report
            .iter_mut()
            .for_each(|report| report.is_ready = shared.view.status().leader.is_some() && !shared.is_leaving());

        let teller = nodes.iter().find(|(node, _)| !probes.is_failing(**node));
        let teller = teller.filter(|_| time_due_in == 0);
        let (responses, has_time) =
            tokio::join!(probes.round(&nodes, report.as_ref()), ask_time(shared, teller.map(|(_, caller)| caller)));
        time_due_in = if has_time { TIME_EVERY } else { time_due_in.saturating_sub(1) };
        let responses = responses.into_iter();
        let replies: BTreeMap<NodeId, ProbeReply> =
            responses.filter_map(|(node, bytes)| Some((node, decode(&bytes).ok()?))).collect();
        let unreached: BTreeSet<NodeId> = nodes.keys().copied().filter(|node| probes.is_failing(*node)).collect();
        let mut serving = replies.values().filter(|reply| reply.has_lease).peekable();
        let is_agreed = !unreached.is_empty() && serving.peek().is_some() && serving.all(|reply| reply.may_step_aside);
        agreed_rounds = if is_agreed { agreed_rounds.saturating_add(1) } else { 0 };
        shared.step_aside_for(if agreed_rounds >= ROUNDS_MIN { unreached.clone() } else { BTreeSet::new() });
        report = Some(RouterReach {
            router: shared.identity().id,
            is_ready: false,
            unreached,
            without_lease: replies.iter().filter(|(_, reply)| !reply.has_lease).map(|(node, _)| *node).collect(),
            cut_off: replies.into_values().flat_map(|reply| reply.cut_off).collect(),
        });
        ticks.next(Probes::INTERVAL).await;
    }
}

/// Asks a node for the agreed time, and returns whether it has responded.
async fn ask_time(shared: &Shared, node: Option<&Caller>) -> bool {
    let Some(node) = node else { return false };
    shared.view.clock.ask(node).await
}
