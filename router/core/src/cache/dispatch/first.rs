//! The first attempt at a request: sends each operation to its range's primary, in one frame per node and backend, and
//! passes the outcomes to the front end. With `read_from=nearest`, reads go to a replica in the router's zone instead.
//!
//! Nearly every request completes here, without copying its operations. If a key has moved or a node is slow or fails,
//! the remaining operations continue in a [`RetryLoop`].

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use ringhold_model::{NodeId, config::Backend, wire::SHARED_BYTES_MIN};
use ringhold_rpc::{CallError, PendingCall, Progress};
use smallvec::SmallVec;
use tokio::time::Instant;

use super::{
    batch::{Batch, FrameKind},
    counters::Counters,
    dispatcher::{Dispatcher, Scope},
    flight::{Event, Flight},
    nodes::NodeConnection,
    pending::Reads,
    plan::Group,
    response::Response,
    run::RetryLoop,
};
use crate::{
    cache::{Access, Request, Sink, WhenHeld},
    usage,
    view::View,
};

/// The destination of one operation.
#[derive(Clone, Copy, Debug)]
struct Route {
    hash: u64,
    is_read: bool,
    /// The index of the operation's sub-batch, or `usize::MAX` if the operation is skipped or its range has no primary.
    sub_batch: usize,
}

/// The operations that are sent to one node for one backend.
struct SubBatch {
    node: NodeId,
    kind: FrameKind,
    operations: usize,
    /// Whether all operations are reads.
    is_read: bool,
    /// Whether the reads may be hedged to another replica.
    is_hedged: bool,
    sent: Option<Sent>,
}

struct Sent {
    connection: Arc<NodeConnection>,
    call: PendingCall,
    at: Instant,
    response: Option<Response>,
}

/// The fast path: one frame per primary, no retries.
///
/// Most requests have a single operation, so each list stores its first element inline and needs no allocation.
struct FirstAttempt {
    view: Arc<View>,
    routes: SmallVec<Route, 1>,
    sub_batches: SmallVec<SubBatch, 1>,
    /// Whether all operations are reads.
    is_read: bool,
    /// Whether all operations can be sent at once: each has a primary, and no key is both read and written.
    is_complete: bool,
}

/// The index of a sub-batch that is slow or has failed, with the error if it has failed.
type Interruption = (usize, Option<CallError>);

impl Dispatcher {
    /// Executes `request` and passes each outcome to `on_outcome`, in the order of the operations.
    pub(crate) async fn execute(&self, scope: Scope, request: &Request<'_>, on_outcome: &mut Sink<'_>) {
        let mut view = self.view.load_full();
        if view.index() == 0 {
            // Keys cannot be routed until the first view has arrived.
            Box::pin(self.view.at_least(1, scope.deadline)).await;
            view = self.view.load_full();
        }
        let Some(mut first) = FirstAttempt::plan(view, scope, request) else {
            return self.execute_everywhere(scope, request, on_outcome).await;
        };
        self.budget.earn(first.sub_batches.len().max(1));
        // Reads get no operation ids. Nodes keep the results of all writes from the lowest unfinished id onwards, so a
        // slow read with an id would make them keep results longer.
        let ids = self.window.open(if first.is_read { 0 } else { request.places() });
        let batch = Batch { dispatcher: self, scope, request, ids };
        let (mut delivered, mut interruption) = (0, None);
        if first.is_complete && request.when_held != WhenHeld::WaitAtOnce && first.send(&batch) {
            interruption = poll_fn(|cx| first.poll(&batch, cx)).await;
            if interruption.is_none() {
                delivered = first.deliver(on_outcome);
                if first.view.local_nodes.is_some() {
                    first.count_reads(&self.counters, delivered);
                }
            }
        }
        if delivered < first.routes.len() {
            // The retry loop is boxed so that its state does not enlarge the future of every request.
            Box::pin(first.resume(&batch, delivered, interruption).finish(on_outcome)).await;
        }
    }
}

impl FirstAttempt {
    /// Returns `None` if an operation must reach other backends too, and nobody collects them yet.
    fn plan(view: Arc<View>, scope: Scope, request: &Request<'_>) -> Option<Self> {
        let (mut routes, mut sub_batches) = (SmallVec::with_capacity(request.places()), SmallVec::<SubBatch, 1>::new());
        let (mut is_read, mut is_complete, mut has_read) = (true, true, false);
        let reads_nearby = !view.state.nearest_reads.is_empty() && may_read_nearby(&view, scope, request);
        for at in 0..request.places() {
            let mut route = Route { hash: 0, is_read: false, sub_batch: usize::MAX };
            if let Some(subject) = request.subject(at) {
                if subject.removes_everywhere() && request.other_backends.is_none() {
                    return None;
                }
                route.hash = view.hash(scope.namespace, subject.key);
                let range = view.route(route.hash);
                let op_is_read = subject.access == Access::Read;
                is_read &= op_is_read;
                has_read |= op_is_read;
                route.is_read = op_is_read;
                if let Some(primary) = range.primary {
                    let backend = subject.backend.unwrap_or_else(|| view.default_backend());
                    // Only primaries read from a shared backend.
                    let has_values = matches!(backend, Backend::Memory | Backend::File);
                    let nearby = range.nearby_replica.filter(|_| reads_nearby && op_is_read && has_values);
                    let node = nearby.unwrap_or(primary);
                    let kind = FrameKind { any_copy: nearby.is_some(), ..FrameKind::first(backend) };
                    let known =
                        sub_batches.iter().position(|sub_batch| sub_batch.node == node && sub_batch.kind == kind);
                    route.sub_batch = known.unwrap_or(sub_batches.len());
                    if known.is_none() {
                        let is_hedged = op_is_read && scope.reads != Reads::Strict && !range.copies().is_empty();
                        sub_batches.push(SubBatch { node, kind, operations: 0, is_read: true, is_hedged, sent: None });
                    }
                    if let Some(sub_batch) = sub_batches.get_mut(route.sub_batch) {
                        sub_batch.operations += 1;
                        sub_batch.is_read &= op_is_read;
                    }
                } else {
                    is_complete = false;
                }
            }
            routes.push(route);
        }
        if has_read && !is_read && reads_a_written_key(&routes, request) {
            is_complete = false;
        }
        Some(Self { view, routes, sub_batches, is_read, is_complete })
    }

    /// Sends each sub-batch to its node. Returns `false` at the first sub-batch that cannot be sent or whose node is
    /// unhealthy.
    fn send(&mut self, batch: &Batch<'_>) -> bool {
        let (view, routes, now) = (&self.view, &self.routes, Instant::now());
        for (n, sub_batch) in self.sub_batches.iter_mut().enumerate() {
            let Ok(connection) = batch.dispatcher.nodes.connection(view, sub_batch.node) else { return false };
            if connection.health.is_troubled() {
                return false;
            }
            let own = routes
                .iter()
                .enumerate()
                .filter(|(_, route)| route.sub_batch == n)
                .map(|(at, route)| (at, route.hash, false));
            let slow_at =
                now + batch.dispatcher.late_after(batch.scope.namespace, sub_batch.operations, sub_batch.is_hedged);
            match batch.send(
                (view, &connection),
                sub_batch.kind,
                (sub_batch.operations, own),
                (batch.scope.deadline, slow_at),
            ) {
                Ok(call) => sub_batch.sent = Some(Sent { connection, call, at: now, response: None }),
                Err(_) => return false,
            }
        }
        true
    }

    /// Polls the calls. Is ready when all nodes have responded, or as soon as one call is slow or has failed.
    fn poll(&mut self, batch: &Batch<'_>, cx: &mut Context<'_>) -> Poll<Option<Interruption>> {
        let mut is_over = true;
        for (n, sub_batch) in self.sub_batches.iter_mut().enumerate() {
            let Some(sent) = sub_batch.sent.as_mut().filter(|sent| sent.response.is_none()) else { continue };
            let outcome = match sent.call.poll_progress(cx) {
                Poll::Ready(Progress::Over(outcome)) => outcome,
                Poll::Ready(Progress::Slow) => return Poll::Ready(Some((n, None))),
                Poll::Pending => {
                    is_over = false;
                    continue;
                }
            };
            match outcome.and_then(|frame| Response::open(frame, sub_batch.operations)) {
                Ok(response) => {
                    // A response that does not fit must not be kept while its request waits for memory.
                    let bytes = response.frame().len();
                    if bytes >= SHARED_BYTES_MIN && self.routes.len() == 1 && usage::has_room(bytes) {
                        batch.request.share_response(response.frame());
                    }
                    response.note_trailer(sub_batch.operations, batch.request);
                    batch.dispatcher.note_response(
                        &sent.connection,
                        sub_batch.operations,
                        sub_batch.is_read.then_some(sent.at),
                    );
                    sent.response = Some(response);
                }
                Err(error) => return Poll::Ready(Some((n, Some(error)))),
            }
        }
        if is_over { Poll::Ready(None) } else { Poll::Pending }
    }

    /// Delivers outcomes in order, up to the first operation that has failed or has no response. Returns the index of
    /// that operation, or the number of operations if all were delivered.
    fn deliver(&mut self, on_outcome: &mut Sink<'_>) -> usize {
        for (at, route) in self.routes.iter().enumerate() {
            let Some(sub_batch) = self.sub_batches.get_mut(route.sub_batch) else { continue };
            let response = sub_batch.sent.as_mut().and_then(|sent| sent.response.as_mut());
            if !response.is_some_and(|response| response.deliver(|outcome| on_outcome(at, outcome))) {
                return at;
            }
        }
        self.routes.len()
    }

    /// Counts the reads among the first `delivered` operations by the node that has served them.
    fn count_reads(&self, counters: &Counters, delivered: usize) {
        for (n, sub_batch) in self.sub_batches.iter().enumerate() {
            let reads = self.routes[..delivered].iter().filter(|route| route.sub_batch == n && route.is_read).count();
            counters.count_reads(&self.view, (sub_batch.node, sub_batch.kind.any_copy), reads as u64);
        }
    }

    /// Hands the operations from index `from` onwards to a retry loop, together with the responses received so far and
    /// the calls in flight.
    fn resume<'b>(self, batch: &'b Batch<'b>, from: usize, interruption: Option<Interruption>) -> RetryLoop<'b> {
        let Self { view, routes, sub_batches, .. } = self;
        let mut run = RetryLoop::new(batch, view.clone(), from);
        let (mut interruption, mut event, mut responded) = (interruption, None, Vec::new());
        for (n, sub_batch) in sub_batches.into_iter().enumerate() {
            let Some(Sent { connection, call, at: sent_at, response }) = sub_batch.sent else { continue };
            let own = routes.iter().enumerate().skip(from).filter(|(_, route)| route.sub_batch == n);
            let at = own.map(|(at, _)| at).collect();
            let group = Group { node: sub_batch.node, kind: sub_batch.kind, at };
            let flight = Flight::new(group, sub_batch.is_read, (connection, call), (sent_at, view.index()));
            if let Some((_, error)) = interruption.take_if(|(late, _)| *late == n) {
                let at = run.flights.len();
                event = Some(error.map_or(Event::Slow(at), |error| Event::Over(at, Err(error))));
            }
            match response {
                Some(response) => responded.push((flight, response)),
                None => run.add_flight(flight),
            }
        }
        run.resume_after(responded, event);
        run
    }
}

/// Returns whether the request's reads may go to replicas in the router's zone. If one of them needs the primary, none
/// does, so that two reads of a key stay in one frame and thus in order.
fn may_read_nearby(view: &View, scope: Scope, request: &Request<'_>) -> bool {
    scope.reads == Reads::Fresh
        && view.state.nearest_reads.contains(&scope.namespace)
        && !(0..request.places()).any(|at| request.subject(at).is_some_and(|subject| subject.needs_primary))
}

/// Returns whether any key is both read and written.
fn reads_a_written_key(routes: &[Route], request: &Request<'_>) -> bool {
    let hashes = |are_reads: bool| {
        let is_wanted =
            move |at| request.subject(at).is_some_and(|subject| (subject.access == Access::Read) == are_reads);
        routes.iter().enumerate().filter(move |(at, _)| is_wanted(*at)).map(|(_, route)| route.hash)
    };
    let mut read: SmallVec<u64, 32> = hashes(true).collect();
    read.sort_unstable();
    hashes(false).any(|hash| read.binary_search(&hash).is_ok())
}
