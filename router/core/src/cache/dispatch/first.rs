//! The first attempt at a request: sends each operation to its range's primary, in one frame per node and backend, and
//! passes the outcomes to the front end.
//!
//! Nearly every request completes here, without copying its operations. If a key has moved or a node is slow or fails,
//! the remaining operations continue in a [`RetryLoop`].

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use ringhold_model::{NodeId, config::Backend};
use ringhold_rpc::{CallError, PendingCall, Progress};
use smallvec::SmallVec;
use tokio::time::Instant;

use super::{
    batch::{Batch, FrameKind},
    dispatcher::{Dispatcher, Scope},
    flight::{Event, Flight},
    nodes::NodeConnection,
    pending::Reads,
    plan::Group,
    reply::Reply,
    run::RetryLoop,
};
use crate::cache::{
    cluster::View,
    request::{Access, Operations, Sink, WhenHeld},
};

/// The destination of one operation.
#[derive(Clone, Copy, Debug)]
struct Way {
    hash: u64,
    /// The index of the operation's sub-batch, or `usize::MAX` if the operation is skipped or its range has no primary.
    part: usize,
}

/// The operations that are sent to one node for one backend.
struct Part {
    node: NodeId,
    backend: Backend,
    operations: usize,
    /// Whether all operations are reads.
    is_read: bool,
    /// Whether the reads may be hedged to another replica.
    is_hedged: bool,
    sent: Option<Sent>,
}

struct Sent {
    process: Arc<NodeConnection>,
    call: PendingCall,
    at: Instant,
    reply: Option<Reply>,
}

/// The fast path: one frame per primary, no retries.
///
/// Most requests have a single operation, so each list stores its first element inline and needs no allocation.
struct FirstAttempt {
    view: Arc<View>,
    ways: SmallVec<[Way; 1]>,
    parts: SmallVec<[Part; 1]>,
    /// Whether all operations are reads.
    is_read: bool,
    /// Whether all operations can be sent at once: each has a primary, and no key is both read and written.
    is_whole: bool,
}

/// The index of a sub-batch that is slow or has failed, with the error if it has failed.
type Trouble = (usize, Option<CallError>);

impl Dispatcher {
    /// Executes `ops` and passes each outcome to `on_outcome`, in the order of the operations.
    pub(crate) async fn execute(&self, scope: Scope, ops: &dyn Operations, on_outcome: &mut Sink<'_>) {
        self.budget.earn();
        let mut view = self.view.load_full();
        if view.index() == 0 {
            // Keys cannot be routed until the first view has arrived.
            Box::pin(self.view.at_least(1, scope.deadline)).await;
            view = self.view.load_full();
        }
        let mut first = FirstAttempt::plan(view, scope, ops);
        // Reads need no operation ids. Open ids for a slow read would keep the nodes from discarding the results of
        // later writes.
        let ids = self.window.open(if first.is_read { 0 } else { ops.places() });
        let batch = Batch { on: self, scope, ops, ids };
        let (mut told, mut trouble) = (0, None);
        if first.is_whole && ops.when_held() != WhenHeld::WaitAtOnce && first.send(&batch) {
            trouble = poll_fn(|cx| first.poll(&batch, cx)).await;
            if trouble.is_none() {
                told = first.deliver(on_outcome);
            }
        }
        if told < first.ways.len() {
            // The retry loop is boxed so that its state does not enlarge the future of every request.
            Box::pin(first.go_on(&batch, told, trouble).finish(on_outcome)).await;
        }
    }
}

impl FirstAttempt {
    fn plan(view: Arc<View>, scope: Scope, ops: &dyn Operations) -> Self {
        let (mut ways, mut parts) = (SmallVec::with_capacity(ops.places()), SmallVec::<[Part; 1]>::new());
        let (mut is_read, mut is_whole, mut has_read) = (true, true, false);
        for at in 0..ops.places() {
            let mut way = Way { hash: 0, part: usize::MAX };
            if let Some(subject) = ops.subject(at) {
                way.hash = view.hash(scope.namespace, subject.key);
                let route = view.route(way.hash);
                let is_look = subject.access == Access::Read;
                is_read &= is_look;
                has_read |= is_look;
                if let Some(node) = route.primary {
                    let backend = subject.backend.unwrap_or_else(|| view.default_backend());
                    let known = parts.iter().position(|part| part.node == node && part.backend == backend);
                    way.part = known.unwrap_or(parts.len());
                    if known.is_none() {
                        let is_hedged = is_look && scope.reads == Reads::Fresh && !route.copies().is_empty();
                        parts.push(Part { node, backend, operations: 0, is_read: true, is_hedged, sent: None });
                    }
                    if let Some(part) = parts.get_mut(way.part) {
                        part.operations += 1;
                        part.is_read &= is_look;
                    }
                } else {
                    is_whole = false;
                }
            }
            ways.push(way);
        }
        if has_read && !is_read && reads_a_written_key(&ways, ops) {
            is_whole = false;
        }
        Self { view, ways, parts, is_read, is_whole }
    }

    /// Sends each sub-batch to its node. Returns `false` at the first sub-batch that cannot be sent or whose node is
    /// unhealthy.
    fn send(&mut self, batch: &Batch<'_>) -> bool {
        let (view, ways, now) = (&self.view, &self.ways, Instant::now());
        for (n, part) in self.parts.iter_mut().enumerate() {
            let Ok(process) = batch.on.nodes.process(view, part.node) else { return false };
            if process.health.is_troubled() {
                return false;
            }
            let own = ways.iter().enumerate().filter(|(_, way)| way.part == n).map(|(at, way)| (at, way.hash, false));
            let slow_at = now + batch.on.late_after(batch.scope.namespace, part.operations, part.is_hedged);
            match batch.send((view, &process), FrameKind::first(part.backend), (part.operations, own), slow_at) {
                Ok(call) => part.sent = Some(Sent { process, call, at: now, reply: None }),
                Err(_) => return false,
            }
        }
        true
    }

    /// Polls the calls. Is ready when all nodes have responded, or as soon as one call is slow or has failed.
    fn poll(&mut self, batch: &Batch<'_>, cx: &mut Context<'_>) -> Poll<Option<Trouble>> {
        let mut is_over = true;
        for (n, part) in self.parts.iter_mut().enumerate() {
            let Some(sent) = part.sent.as_mut().filter(|sent| sent.reply.is_none()) else { continue };
            let outcome = match sent.call.poll_progress(cx) {
                Poll::Ready(Progress::Over(outcome)) => outcome,
                Poll::Ready(Progress::Slow) => return Poll::Ready(Some((n, None))),
                Poll::Pending => {
                    is_over = false;
                    continue;
                }
            };
            match outcome.and_then(|frame| Reply::open(frame, part.operations)) {
                Ok(reply) => {
                    batch.on.heard(&sent.process, part.operations, part.is_read.then_some(sent.at));
                    sent.reply = Some(reply);
                }
                Err(error) => return Poll::Ready(Some((n, Some(error)))),
            }
        }
        if is_over { Poll::Ready(None) } else { Poll::Pending }
    }

    /// Delivers outcomes in order, up to the first operation that has failed or has no response. Returns the index of
    /// that operation, or the number of operations if all were delivered.
    fn deliver(&mut self, on_outcome: &mut Sink<'_>) -> usize {
        for (at, way) in self.ways.iter().enumerate() {
            let Some(part) = self.parts.get_mut(way.part) else { continue };
            let reply = part.sent.as_mut().and_then(|sent| sent.reply.as_mut());
            if !reply.is_some_and(|reply| reply.deliver(|outcome| on_outcome(at, outcome))) {
                return at;
            }
        }
        self.ways.len()
    }

    /// Hands the operations from index `from` onwards to a retry loop, together with the responses received so far and
    /// the calls in flight.
    fn go_on<'b>(self, batch: &'b Batch<'b>, from: usize, trouble: Option<Trouble>) -> RetryLoop<'b> {
        let Self { view, ways, parts, .. } = self;
        let mut run = RetryLoop::new(batch, view.clone(), from);
        let (mut trouble, mut event, mut answered) = (trouble, None, Vec::new());
        for (n, part) in parts.into_iter().enumerate() {
            let Some(Sent { process, call, at: sent_at, reply }) = part.sent else { continue };
            let own = ways.iter().enumerate().skip(from).filter(|(_, way)| way.part == n);
            let at = own.map(|(at, _)| at).collect();
            let group = Group { node: part.node, kind: FrameKind::first(part.backend), at };
            let flight = Flight::new(group, part.is_read, (process, call), (sent_at, view.index()));
            if let Some((_, error)) = trouble.take_if(|(late, _)| *late == n) {
                let at = run.flights.len();
                event = Some(error.map_or(Event::Slow(at), |error| Event::Over(at, Err(error))));
            }
            match reply {
                Some(reply) => answered.push((flight, reply)),
                None => run.take_off(flight),
            }
        }
        run.resume_after(answered, event);
        run
    }
}

/// Returns whether any key is both read and written.
fn reads_a_written_key(ways: &[Way], ops: &dyn Operations) -> bool {
    let hashes = |are_reads: bool| {
        let is_wanted = move |at| ops.subject(at).is_some_and(|subject| (subject.access == Access::Read) == are_reads);
        ways.iter().enumerate().filter(move |(at, _)| is_wanted(*at)).map(|(_, way)| way.hash)
    };
    let mut read: SmallVec<[u64; 32]> = hashes(true).collect();
    read.sort_unstable();
    hashes(false).any(|hash| read.binary_search(&hash).is_ok())
}
