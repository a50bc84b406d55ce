//! The calls that a retry loop has in flight, and the events that it waits for.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use ringhold_rpc::{CallError, PendingCall, Progress};
use tokio::time::{Instant, Sleep, sleep_until};

use super::{batch::FrameKind, nodes::NodeConnection, plan::Group, response::Response};
use crate::view::ViewCell;

/// An in-flight call that carries a group of operations.
#[derive(Debug)]
pub(super) struct Flight {
    /// The connection on which the call was sent.
    pub(super) connection: Arc<NodeConnection>,
    /// The pending response.
    pub(super) call: PendingCall,
    /// The time at which the call was sent.
    pub(super) sent_at: Instant,
    /// The applied index of the view with which the call was routed.
    pub(super) view: u64,
    /// Whether the frame is marked as a retry, because its operations may already have been executed.
    pub(super) is_retry: bool,
    /// Whether the call was sent to a replica instead of the primary.
    pub(super) any_copy: bool,
    /// Whether the call waits at the node for held keys, or the node has reported it as delayed. A late response then
    /// does not mean that the node is unhealthy.
    pub(super) waits: bool,
    /// Whether all operations are reads.
    pub(super) is_read: bool,
    /// The indexes of the operations in the batch, in ascending order.
    pub(super) at: Vec<usize>,
    /// Whether the response is overdue.
    pub(super) is_slow: bool,
    /// Whether the reads should be hedged as soon as the retry budget allows it.
    pub(super) wants_hedge: bool,
}

impl Flight {
    /// Wraps a call that has just been sent.
    pub(super) fn new(
        group: Group,
        is_read: bool,
        (connection, call): (Arc<NodeConnection>, PendingCall),
        (sent_at, view): (Instant, u64),
    ) -> Self {
        let Group { kind: FrameKind { retry, any_copy, waits, .. }, at, .. } = group;
        Self {
            connection,
            call,
            sent_at,
            view,
            is_retry: retry,
            any_copy,
            waits,
            is_read,
            at,
            is_slow: false,
            wants_hedge: false,
        }
    }
}

/// An event that wakes the retry loop.
#[derive(Debug)]
pub(super) enum Event {
    /// The call at this index has completed.
    Over(usize, Result<Response, CallError>),
    /// The response to the call at this index is overdue.
    Slow(usize),
    /// A newer view has arrived.
    NewView,
    /// The backoff has ended.
    Resume,
}

/// A request's timer and its subscription to view changes. Both are allocated on first use, because few requests need
/// them.
#[derive(Default)]
pub(super) struct Waiter {
    sleep: Option<Pin<Box<Sleep>>>,
    watch: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Waiter {
    /// Waits for the next event. `known` is the applied index of the request's view, or `None` if a newer view need not
    /// wake the request.
    pub(super) async fn next(
        &mut self,
        flights: &mut [Flight],
        resume_at: Option<Instant>,
        (view, known): (&ViewCell, Option<u64>),
    ) -> Event {
        if let (None, Some(known)) = (&self.watch, known) {
            self.watch = Some(Box::pin(view.newer_than(known)));
        }
        match (resume_at, &mut self.sleep) {
            (None, sleep) => *sleep = None,
            (Some(at), Some(sleep)) => sleep.as_mut().reset(at),
            (Some(at), sleep) => *sleep = Some(Box::pin(sleep_until(at))),
        }
        poll_fn(|cx| self.poll(flights, cx)).await
    }

    fn poll(&mut self, flights: &mut [Flight], cx: &mut Context<'_>) -> Poll<Event> {
        for (at, flight) in flights.iter_mut().enumerate() {
            match flight.call.poll_progress(cx) {
                Poll::Ready(Progress::Over(outcome)) => {
                    let response = outcome.and_then(|frame| Response::open(frame, flight.at.len()));
                    return Poll::Ready(Event::Over(at, response));
                }
                Poll::Ready(Progress::Slow) => return Poll::Ready(Event::Slow(at)),
                Poll::Pending => {}
            }
        }
        if self.watch.as_mut().is_some_and(|watch| watch.as_mut().poll(cx).is_ready()) {
            self.watch = None;
            return Poll::Ready(Event::NewView);
        }
        if self.sleep.as_mut().is_some_and(|sleep| sleep.as_mut().poll(cx).is_ready()) {
            return Poll::Ready(Event::Resume);
        }
        Poll::Pending
    }
}
