//! Says which single-key calls may be shed under overload, and counts those that are.

use std::collections::BTreeSet;

use ringhold_model::wire::{Method, PointOptions, PointRequest};
use ringhold_rpc::overload::{Limit, Queueing};

use crate::{execution::Terms, node::Node};

/// Returns how a call waits while earlier responses fill the link to its router.
pub(super) fn queueing(method: Method, body: &[u8]) -> Queueing {
    read(method, body).map_or(Queueing::INTERNAL, |(options, request)| Queueing {
        share: request.namespace.into(),
        may_shed: options.yields_to_full_links && is_new(&request),
        clients_hang_up: options.clients_hang_up,
    })
}

/// Counts the operations of a call that was shed while it waited for the link to its router.
pub(super) fn count_for_link(node: &Node, method: Method, body: &[u8]) {
    if let Some((_, request)) = read(method, body) {
        node.base.overload.count(Limit::Link, request.ops.len());
    }
}

/// Counts the operations of an encoded request that was shed while it waited for a worker.
#[cold]
pub(super) fn count_for_worker(node: &Node, body: &[u8]) {
    if let Ok((request, _)) = PointRequest::read_next(body) {
        node.base.overload.count_keys(request.ops.iter().map(|op| op.hash));
    }
}

/// Counts the operations of an encoded request that has waited long for a worker.
#[cold]
pub(super) fn count_delayed(node: &Node, body: &[u8]) {
    if let Ok((request, _)) = PointRequest::read_next(body) {
        node.base.overload.count_delayed_keys(request.ops.iter().map(|op| op.hash));
    }
}

/// Returns whether a request of `bytes` is shed, because one of its writes would wait too long for the link to a replica.
#[cold]
pub(super) fn sheds_for_replica(node: &Node, (request, bytes): (&PointRequest<'_>, usize), terms: Terms) -> bool {
    let state = node.base.control.state();
    let written =
        request.ops.iter().filter(|op| !op.action.is_read()).filter_map(|op| state.range(state.range_of(op.hash)));
    let replicas: BTreeSet<_> = written.flat_map(|range| &range.in_sync).map(|member| member.node).collect();
    let patience = (terms.deadline.remaining(), terms.options.clients_hang_up);
    let is_shed = is_new(request) && node.replication.full_links.sheds(replicas.into_iter(), bytes, patience);
    if is_shed {
        node.base.overload.count(Limit::Link, request.ops.len());
    }
    is_shed
}

fn read(method: Method, body: &[u8]) -> Option<(PointOptions, PointRequest<'_>)> {
    let (options, request) = match (method, body) {
        (Method::Point, request) => (0, request),
        (Method::PointWith | Method::PointAndBackends, [options, request @ ..]) => (*options, request),
        _ => return None,
    };
    Some((PointOptions::from_byte(options), PointRequest::read_next(request).ok()?.0))
}

/// Returns whether no part of a request can have been ordered yet.
fn is_new(request: &PointRequest<'_>) -> bool {
    !request.retry && !request.ops.iter().any(|op| op.action.continues_transaction())
}
