//! Sends a request to the primaries of all ranges concurrently, and tracks which ranges contributed.
//!
//! A node may end a listing, count or removal after a short step. The fan-out then asks for the remaining ranges. Its
//! timeout bounds only the time without progress.

use std::{
    collections::{BTreeSet, HashMap},
    ops::RangeInclusive,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use ringhold_model::{
    NamespaceId, NodeId, RangeId,
    config::Backend,
    key::range_of,
    wire::{Fault, Method, PointRequest, RangeRef, Selection},
};
use ringhold_rpc::{Backoff, CallError, Deadline};
use serde::Serialize;

use super::{coverage::Coverage, dispatcher::Dispatcher, progress::note_step, range_set::RangeSet};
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

/// The method of a fan-out, and the records that it asks about.
pub(crate) struct FanOut<'f> {
    pub method: Method,
    pub filter: Filter<'f>,
    /// Only the ranges that overlap these hashes are asked for.
    pub hashes: RangeInclusive<u64>,
}

impl<'f> FanOut<'f> {
    /// Describes a fan-out to all ranges.
    pub(crate) const fn all(method: Method, filter: Filter<'f>) -> Self {
        Self { method, filter, hashes: 0..=u64::MAX }
    }
}

impl Dispatcher {
    /// Sends a request about the filter's records to the primary of every range that the fan-out covers.
    ///
    /// A range that has moved is retried at its new primary. So is the range of an unreachable node, if another replica
    /// can take it over. Otherwise the range is reported as missing.
    ///
    /// Each result is passed to `merge`. That returns the number of records that the call has removed, which is progress
    /// even if no range is finished.
    pub(crate) async fn gather<'f, T, R: Serialize>(
        &self,
        FanOut { method, filter, hashes }: FanOut<'f>,
        ask: impl Fn(Selection<'f>) -> R,
        read: impl Fn(NodeId, &Bytes) -> Result<NodeResult<T>, CallError>,
        mut merge: impl FnMut(T) -> u64,
        mut deadline: Deadline,
    ) -> Result<Coverage, Failure> {
        let view = self.view.load_full();
        if view.index() == 0 {
            return Err(Failure::not_applied(Reason::NoView));
        }
        let [first, last] = [hashes.start(), hashes.end()].map(|hash| range_of(*hash, view.state.range_bits).0);
        let mut run = Gather {
            open: RangeSet::of(usize::from(first)..view.ranges().min(usize::from(last) + 1)),
            begun: BTreeSet::new(),
            lost: HashMap::new(),
            needed_view: 0,
            is_scan: method == Method::Scan,
            has_contribution: false,
            refused: None,
            backend_fault: None,
        };
        let (first_view, timeout, mut is_long) = (view, deadline.remaining(), false);
        let mut give_up_at = Deadline::after(FAILOVER_TIMEOUT).earlier(deadline);
        let mut backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(100));
        loop {
            let (view, left) = (self.view.load_full(), run.unfinished());
            let ask = |ranges: &[RangeRef]| ask(filter.selection(&view, ranges));
            let parts = self.gather_once(&view, &mut run, method, ask, &read, deadline).await;
            let (removed, finished) = (parts.into_iter().map(&mut merge).sum::<u64>(), left - run.unfinished());
            if let Some(fault) = run.refused {
                return Err(Failure::from_fault(&fault));
            }
            if method.walks_in_steps() && (removed > 0 || finished > 0) {
                let was_long = is_long;
                is_long |= !run.open.is_empty();
                note_step(|progress| {
                    progress.removed += removed;
                    progress.ranges += if is_long { finished as u64 } else { 0 };
                    progress.ranges_total += if is_long && !was_long { left as u64 } else { 0 };
                });
                if !run.open.is_empty() {
                    deadline = Deadline::after(timeout);
                    give_up_at = Deadline::after(FAILOVER_TIMEOUT).earlier(deadline);
                    continue;
                }
            }
            // Ranges that have a new primary will be served in a moment, so they get the rest of the timeout.
            let has_moved = |range: RangeId| {
                view.route_of(range).primary.is_some_and(|node| Some(node) != first_view.route_of(range).primary)
            };
            if run.open.iter().any(has_moved) {
                give_up_at = deadline;
            } else if self.view.status().leader.is_none() {
                // Failovers and new leases need a leader, so the time of an election does not count.
                give_up_at = Deadline::after(FAILOVER_TIMEOUT).earlier(deadline);
            }
            if run.open.is_empty() || give_up_at.has_passed() {
                let coverage = run.coverage(&self.view.load_full());
                if run.has_contribution {
                    return Ok(coverage);
                }
                // No range contributed, so report the backend's error as the cause.
                if let Some(fault) = run.backend_fault {
                    return Err(Failure::from_fault(&fault));
                }
                // No node responded. Fail, because an empty result would be mistaken for "no records". Only a removal
                // returns its result, whose coverage tells the caller that it is incomplete.
                return match method {
                    Method::Remove | Method::SharedRemove | Method::Purge => Ok(coverage),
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
        for (&node, led) in view.primaries() {
            let mut ranges = led.clone();
            ranges.retain(|own| run.open.contains(own.range));
            if ranges.is_empty() {
                continue;
            }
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
                    part.done.iter().for_each(|range| run.has_contribution |= run.open.remove(*range));
                    run.begun.insert(node);
                    parts.push(part.value);
                }
                Err(error) => run.handle_error(&self.view.load(), node, &ranges, &error),
            }
        }
        parts
    }

    /// Completes when one of `ranges` has a new primary and `node` no longer responds to a ping. The fan-out then stops
    /// waiting for that node.
    fn until_replaced<'s>(&'s self, view: &'s View, node: NodeId, ranges: &'s [RangeRef]) -> BoxFuture<'s, ()> {
        Box::pin(async move {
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
        })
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
    open: RangeSet,
    /// The nodes that have served a step.
    begun: BTreeSet<NodeId>,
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
        // the overload. A walk that the node has begun does go on, so that its earlier steps are not wasted.
        let has_begun = self.begun.contains(&node);
        if matches!(error, CallError::Fault(fault) if fault.is_retryable() && (has_begun || *fault != Fault::Overloaded))
        {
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
                self.open.remove(range.range);
                self.lost.insert(range.range, node);
            }
        }
    }

    fn unfinished(&self) -> usize {
        self.open.len() + self.lost.len()
    }

    fn coverage(&self, view: &View) -> Coverage {
        if self.unfinished() == 0 {
            return Coverage::whole(view);
        }
        let mut missing: BTreeSet<NodeId> = self.lost.values().copied().collect();
        missing.extend(self.open.iter().filter_map(|range| view.state.range(range).and_then(|record| record.primary)));
        let holders: BTreeSet<&NodeId> = view.primaries().keys().chain(&missing).collect();
        Coverage {
            nodes_total: holders.len(),
            ranges_total: view.ranges(),
            ranges_done: view.ranges().saturating_sub(self.unfinished()),
            missing,
        }
    }
}
