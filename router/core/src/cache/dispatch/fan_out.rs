//! Calls to all owners at once, and the account of who contributed.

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
use crate::cache::{Failure, Reason, view::View};

/// How long a fan-out asks again for ranges that are changing hands before it reports them as missing: a failover takes up
/// to 3 seconds.
const MOVING_PATIENCE: Duration = Duration::from_millis(3_500);
/// How long a node that lost a range has to show that it is still there.
const SIGN_WAIT: Duration = Duration::from_millis(250);

/// Which records.
#[derive(Clone, Copy, Debug)]
pub struct Filter<'a> {
    /// The namespace.
    pub namespace: NamespaceId,
    /// The backend.
    pub backend: Backend,
    /// A glob over the whole key; `None`: all.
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

/// A node's answer for some ranges.
pub(crate) struct Part<T> {
    /// What it said.
    pub value: T,
    /// The ranges that this covers.
    pub done: Vec<RangeId>,
    /// The node's view index.
    pub view: u64,
}

/// Answers for all ranges, or as many as could be had.
pub(crate) struct Gathered<T> {
    /// What the nodes said.
    pub parts: Vec<T>,
    /// Who contributed.
    pub coverage: Coverage,
}

impl Dispatcher {
    /// Asks the primary of every range (of those that end above `from_hash`) about the filter's records in it. Ranges that a node no longer holds are asked
    /// again where they went, and so are those of a node that cannot be reached, if another member can take them over; else
    /// it is reported as missing.
    pub(crate) async fn gather<'f, T, R: Serialize>(
        &self,
        (method, from_hash): (Method, u64),
        filter: Filter<'f>,
        ask: impl Fn(Selection<'f>) -> R,
        read: impl Fn(NodeId, &Bytes) -> Result<Part<T>, CallError>,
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
            is_walk: method == Method::Scan,
            is_answered: false,
            refused: None,
            backend_fault: None,
        };
        let mut parts = Vec::new();
        let patience = Deadline::after(MOVING_PATIENCE).earlier(deadline);
        let mut backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(100));
        loop {
            let view = self.view.load_full();
            let ask = |ranges: &[RangeRef]| ask(filter.selection(&view, ranges));
            parts.extend(self.gather_once(&view, &mut run, method, ask, &read, deadline).await);
            if let Some(fault) = run.refused {
                return Err(Failure::from_fault(&fault));
            }
            if run.open.is_empty() || patience.has_passed() {
                let coverage = run.coverage(&self.view.load_full(), first);
                if run.is_answered {
                    return Ok(Gathered { parts, coverage });
                }
                // What no node could begin is told with its reason.
                if let Some(fault) = run.backend_fault {
                    return Err(Failure::from_fault(&fault));
                }
                // Silence does not say that there is nothing. Of a removal it is known how many records went all the same.
                return match method {
                    Method::Remove | Method::Purge => Ok(Gathered { parts, coverage }),
                    _ => Err(Failure::not_applied(Reason::NoAnswer)),
                };
            }
            if self.view.load().index() < run.needed_view {
                self.view.at_least(run.needed_view, patience).await;
            } else {
                let pause = backoff.pause().min(patience.remaining());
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
        read: &impl Fn(NodeId, &Bytes) -> Result<Part<T>, CallError>,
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
                    part.done.iter().for_each(|range| run.is_answered |= run.open.remove(range));
                    parts.push(part.value);
                }
                Err(error) => run.take_error(&self.view.load(), node, &ranges, &error),
            }
        }
        parts
    }

    /// Waits until others serve some of the ranges that a node was asked for, and the node does not answer any more: its word
    /// is not waited for then.
    async fn until_replaced(&self, view: &View, node: NodeId, ranges: &[RangeRef]) {
        let mut known = view.index();
        loop {
            self.view.newer_than(known).await;
            let newer = self.view.load_full();
            known = newer.index();
            let has_moved = ranges.iter().any(|range| newer.route_of(range.range).epoch != range.epoch);
            if has_moved && !self.gives_a_sign(&newer, node).await {
                return;
            }
        }
    }

    /// Whether a node answers the cheapest of all calls: single operations, none of them.
    async fn gives_a_sign(&self, view: &View, node: NodeId) -> bool {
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
        let answer = self.nodes.call(view, node, Method::Point, &request, Deadline::after(SIGN_WAIT)).await;
        matches!(answer, Ok(_) | Err(CallError::Fault(_)))
    }
}

/// What a fan-out still has to do.
struct Gather {
    open: BTreeSet<RangeId>,
    /// Ranges given up, by the node that did not answer for them.
    lost: HashMap<RangeId, NodeId>,
    needed_view: u64,
    /// The answer is a page, and its lack would be taken for the end.
    is_walk: bool,
    /// Some range contributed.
    is_answered: bool,
    /// What makes the call as a whole impossible.
    refused: Option<Fault>,
    /// That a backend did not answer a node.
    backend_fault: Option<Fault>,
}

impl Gather {
    /// A node did not contribute. Its ranges stay open where another attempt may help.
    fn take_error(&mut self, view: &View, node: NodeId, ranges: &[RangeRef], error: &CallError) {
        // Who works at its limit would do so the longer for being asked again.
        if matches!(error, CallError::Fault(fault) if fault.is_retryable() && *fault != Fault::Overloaded) {
            return;
        }
        if let CallError::Fault(fault @ (Fault::ReplyFull { .. } | Fault::Unsupported(_))) = error {
            self.refused = Some(fault.clone());
        }
        if let CallError::Fault(fault @ (Fault::BackendDown { .. } | Fault::BackendSilent { .. })) = error {
            let told = if self.is_walk { &mut self.refused } else { &mut self.backend_fault };
            *told = Some(fault.clone());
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
