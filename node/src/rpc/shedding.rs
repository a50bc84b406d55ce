//! Says which single-key calls may be shed under overload, and counts those that are.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::BoxFuture;
use ringhold_model::wire::{Fault, Method, PointOptions, PointRequest};
use ringhold_rpc::overload::{Limit, Queueing};
use tokio::time::timeout;

use crate::{
    execution::{Terms, waiting::RESPONSE_TIME},
    node::Node,
    replication::Write,
};

/// Returns how a call waits while earlier responses fill the link to its router.
pub(super) fn queueing(method: Method, body: &[u8]) -> Queueing {
    read(method, body).map_or(Queueing::INTERNAL, |(options, request)| queueing_of_request(&request, options))
}

fn queueing_of_request(request: &PointRequest<'_>, options: PointOptions) -> Queueing {
    let (may_shed, clients_hang_up) = (options.yields_to_full_links && is_new(request), options.clients_hang_up);
    Queueing { may_shed, clients_hang_up, ..Queueing::of(request.namespace.into()) }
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

/// Returns the wait of a request of `bytes` for the links to the replicas of its writes, or `None` if it may go on at once.
/// The wait fails if the request is shed.
#[cold]
pub(super) fn wait_for_replicas(
    node: &Arc<Node>,
    (request, bytes): (&PointRequest<'_>, usize),
    terms: Terms,
) -> Option<BoxFuture<'static, Result<(), Fault>>> {
    let queueing = is_new(request).then(|| queueing_of_request(request, terms.options))?;
    let state = node.base.control.state();
    let written =
        request.ops.iter().filter(|op| !op.action.is_read()).filter_map(|op| state.range(state.range_of(op.hash)));
    let replicas: BTreeSet<_> = written.flat_map(|range| &range.in_sync).map(|member| member.node).collect();
    let (mut replicas, write) = (replicas.into_iter(), Write { queueing, bytes, deadline: terms.deadline });
    let first = replicas.find_map(|replica| node.replication.full_links.enter(replica, write))?;
    let (node, operations) = (node.clone(), request.ops.len());
    Some(Box::pin(async move {
        let all = async {
            first.await.ok()?;
            while let Some(turn) = replicas.find_map(|replica| node.replication.full_links.enter(replica, write)) {
                turn.await.ok()?;
            }
            Some(())
        };
        if timeout(terms.deadline.remaining().saturating_sub(RESPONSE_TIME), all).await == Ok(Some(())) {
            return Ok(());
        }
        node.base.overload.count(Limit::Link, operations);
        Err(Fault::Overloaded)
    }))
}

fn read(method: Method, body: &[u8]) -> Option<(PointOptions, PointRequest<'_>)> {
    let (options, request) = match (method, body) {
        (Method::Point, request) => (0, request),
        (_, [options, request @ ..]) if method.has_point_options() => (*options, request),
        _ => return None,
    };
    Some((PointOptions::from_byte(options), PointRequest::read_next(request).ok()?.0))
}

/// Returns whether no part of a request can have been ordered yet.
fn is_new(request: &PointRequest<'_>) -> bool {
    !request.retry && !request.ops.iter().any(|op| op.action.continues_transaction())
}
