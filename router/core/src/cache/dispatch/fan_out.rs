//! Sends a request to the primaries of all ranges concurrently, and tracks which ranges contributed.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use ringhold_model::{
    NamespaceId, NodeId, RangeId,
    config::Backend,
    key::range_of,
    wire::{Fault, Method, PointRequest, RangeRef, Selection},
};
use ringhold_rpc::{Backoff, CallError, Deadline};
use serde::Serialize;

use super::{coverage::Coverage, dispatcher::Dispatcher};
use crate::{
    cache::{Failure, Reason},
    view::View,
};

/// How long a fan-out retries ranges whose primary is changing before it reports them as missing. A failover takes up
/// to 3 seconds.
const FAILOVER_TIMEOUT: Duration = Duration::from_millis(3_500);
/// The timeout of the ping that checks whether a former primary is still alive.
const PING_TIMEOUT: Duration = Duration::from_millis(250);

/// Selects records by namespace, backend and key pattern.
#[derive(Clone, Copy, Debug)]
pub struct Filter<'a> {
    /// The namespace of the records.
    pub namespace: NamespaceId,
    /// The backend of the records.
    pub backend: Backend,
    /// A glob pattern that must match the whole key. `None` selects all keys.
    pub pattern: Option<&'a str>,
}

impl<'a> Filter<'a> {
    fn selection(&self, view: &View, ranges: &[RangeRef]) -> Selection<'a> {
        Selection {
            view: view.index(),
            namespace: self.namespace,
            backend: self.backend,
            ranges: ranges.to_vec(),
            pattern: self.pattern,
        }
    }
}

/// One node's response to a fan-out.
pub(crate) struct NodeResult<T> {
    /// The decoded result.
    pub value: T,
    /// The ranges that the result covers.
    pub done: Vec<RangeId>,
    /// The applied index of the node's view.
    pub view: u64,
}

/// The results of a fan-out, which may lack some ranges.
pub(crate) struct Gathered<T> {
    /// The result of each successful call.
    pub parts: Vec<T>,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

impl Dispatcher {
    /// Sends a request about the filter's records to the primary of every range. The ranges before the one that
    /// contains `from_hash` are skipped.
    ///
    /// A range that has moved is retried at its new primary. So is the range of an unreachable node, if another replica
    /// can take it over. Otherwise the range is reported as missing.
    pub(crate) async fn gather<'f, T, R: Serialize>(
        &self,
        (method, from_hash): (Method, u64),
        filter: Filter<'f>,
        ask: impl Fn(Selection<'f>) -> R,
        read: impl Fn(NodeId, &Bytes) -> Result<NodeResult<T>, CallError>,
        deadline: Deadline,
    ) -> Result<Gathered<T>, Failure> {
        let view = self.view.load_full();
        if view.index() == 0 {
            return Err(Failure::not_applied(Reason::NoView));
        }
        let first = usize::from(range_of(from_hash, view.state.range_bits).0);
        let mut run = Gather {
            open: (first..view.ranges()).map(|at| RangeId(at as u16)).collect(),
            lost: HashMap::new(),
            needed_view: 0,
            is_scan: method == Method::Scan,
            has_contribution: false,
            refused: None,
            backend_fault: None,
        };
        let mut parts = Vec::new();
        let give_up_at = Deadline::after(FAILOVER_TIMEOUT).earlier(deadline);
        let mut backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(100));
        loop {
            let view = self.view.load_full();
            let ask = |ranges: &[RangeRef]| ask(filter.selection(&view, ranges));
            parts.extend(self.gather_once(&view, &mut run, method, ask, &read, deadline).await);
            if let Some(fault) = run.refused {
                return Err(Failure::from_fault(&fault));
            }
            if run.open.is_empty() || give_up_at.has_passed() {
                let coverage = run.coverage(&self.view.load_full(), first);
                if run.has_contribution {
                    return Ok(Gathered { parts, coverage });
                }
                // No range contributed, so report the backend's error as the cause.
                if let Some(fault) = run.backend_fault {
                    return Err(Failure::from_fault(&fault));
                }
                // No node responded. Fail, because an empty result would be mistaken for "no records". Only a removal
                // returns its result, whose coverage tells the caller that it is incomplete.
                return match method {
                    Method::Remove | Method::Purge => Ok(Gathered { parts, coverage }),
                    _ => Err(Failure::not_applied(Reason::NoAnswer)),
                };
            }
            if self.view.load().index() < run.needed_view {
                self.view.at_least(run.needed_view, give_up_at).await;
            } else {
                let pause = backoff.pause().min(give_up_at.remaining());
                let _ = tokio::time::timeout(pause, self.view.newer_than(view.index())).await;
            }
        }
    }

    async fn gather_once<T, R: Serialize>(
        &self,
        view: &View,
        run: &mut Gather,
        method: Method,
        ask: impl Fn(&[RangeRef]) -> R,
        read: &impl Fn(NodeId, &Bytes) -> Result<NodeResult<T>, CallError>,
        deadline: Deadline,
    ) -> Vec<T> {
        let mut calls = Vec::new();
        for (node, mut ranges) in view.ranges_by_primary() {
            ranges.retain(|range| run.open.contains(&range.range));
            let Some(node) = node.filter(|_| !ranges.is_empty()) else { continue };
            let request = ask(&ranges);
            calls.push(async move {
                let reply = tokio::select! {
                    biased;
                    reply = self.nodes.call(view, node, method, &request, deadline) => reply,
                    () = self.until_replaced(view, node, &ranges) => Err(CallError::Lost),
                };
                (node, ranges, reply.and_then(|frame| read(node, &frame)))
            });
        }
        let mut parts = Vec::new();
        for (node, ranges, reply) in join_all(calls).await {
            match reply {
                Ok(part) => {
                    run.needed_view = run.needed_view.max(part.view);
                    part.done.iter().for_each(|range| run.has_contribution |= run.open.remove(range));
                    parts.push(part.value);
                }
                Err(error) => run.handle_error(&self.view.load(), node, &ranges, &error),
            }
        }
        parts
    }

    /// Completes when one of `ranges` has a new primary and `node` no longer responds to a ping. The fan-out then stops
    /// waiting for that node.
    async fn until_replaced(&self, view: &View, node: NodeId, ranges: &[RangeRef]) {
        let mut known = view.index();
        loop {
            self.view.newer_than(known).await;
            let newer = self.view.load_full();
            known = newer.index();
            let has_moved = ranges.iter().any(|range| newer.route_of(range.range).epoch != range.epoch);
            if has_moved && !self.responds_to_ping(&newer, node).await {
                return;
            }
        }
    }

    /// Pings a node with an empty batch, which is the cheapest call. Returns whether the node responded.
    async fn responds_to_ping(&self, view: &View, node: NodeId) -> bool {
        let request = PointRequest {
            view: 0,
            namespace: NamespaceId(0),
            backend: Backend::Memory,
            router: self.router,
            lowest_open: 0,
            retry: false,
            any_copy: false,
            ops: Vec::new(),
        };
        let response = self.nodes.call(view, node, Method::Point, &request, Deadline::after(PING_TIMEOUT)).await;
        matches!(response, Ok(_) | Err(CallError::Fault(_)))
    }
}

/// The progress of a fan-out.
struct Gather {
    open: BTreeSet<RangeId>,
    /// The ranges that are no longer retried, each with the node that failed to respond for it.
    lost: HashMap<RangeId, NodeId>,
    needed_view: u64,
    /// Whether the request is for a page of a scan, where missing records would be mistaken for the end of the scan.
    is_scan: bool,
    /// Whether at least one range has contributed.
    has_contribution: bool,
    /// An error that fails the whole fan-out.
    refused: Option<Fault>,
    /// A backend error that a node reported. It is returned if no range contributes.
    backend_fault: Option<Fault>,
}

impl Gather {
    /// Handles a failed call to a node. The node's ranges stay open if a retry may succeed.
    fn handle_error(&mut self, view: &View, node: NodeId, ranges: &[RangeRef], error: &CallError) {
        // Ranges that failed with a transient fault are retried, unless the node is overloaded: a retry would prolong
        // the overload.
        if matches!(error, CallError::Fault(fault) if fault.is_retryable() && *fault != Fault::Overloaded) {
            return;
        }
        if let CallError::Fault(fault @ (Fault::ReplyFull { .. } | Fault::Unsupported(_))) = error {
            self.refused = Some(fault.clone());
        }
        if let CallError::Fault(fault @ (Fault::BackendDown { .. } | Fault::BackendSilent { .. })) = error {
            let slot = if self.is_scan { &mut self.refused } else { &mut self.backend_fault };
            *slot = Some(fault.clone());
        }
        tracing::debug!(node.id = node.0, %error, "a node did not contribute to a fan-out");
        let is_gone = matches!(error, CallError::Lost | CallError::Unreachable(_));
        for range in ranges {
            let route = view.route_of(range.range);
            let is_moving = route.epoch != range.epoch || !route.copies().is_empty();
            if !(is_gone && is_moving) {
                self.open.remove(&range.range);
                self.lost.insert(range.range, node);
            }
        }
    }

    fn coverage(&self, view: &View, first: usize) -> Coverage {
        let mut missing: BTreeSet<NodeId> = self.lost.values().copied().collect();
        missing.extend(self.open.iter().filter_map(|range| view.state.range(*range).and_then(|record| record.primary)));
        let holders: BTreeSet<NodeId> =
            view.state.ranges.iter().filter_map(|record| record.primary).chain(missing.iter().copied()).collect();
        Coverage {
            nodes_total: holders.len(),
            ranges_total: view.ranges(),
            ranges_done: view.ranges() - (self.open.len() + self.lost.len()).min(view.ranges() - first),
            missing,
        }
    }
}
