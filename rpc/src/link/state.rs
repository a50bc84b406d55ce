//! The state behind a link's lock, and how calls are admitted, queued and cancelled.

use std::task::Waker;

use ringhold_model::wire::{Fault, Method, WireError};
use tokio::time::Instant;

use super::{queue::Queue, response_rate::ResponseRate};
use crate::{
    backoff::Backoff, caller::CallerOptions, calls::Calls, deadline::Deadline, error::CallError, frame::RequestHead,
    hello::Welcome, splice::Splices, trace,
};

/// The mutable state of a link.
pub(super) struct State {
    pub(super) phase: Phase,
    pub(super) calls: Calls,
    pub(super) queue: Queue,
    /// The waker of the connection's task. The first new call takes it, so that a burst of calls wakes the task only
    /// once.
    pub(super) task: Option<Waker>,
    /// A lower bound on the instants at which calls time out or become slow.
    pub(super) earliest: Option<Instant>,
    /// The peer's response rate, for load shedding.
    response_rate: ResponseRate,
    pub(super) backoff: Backoff,
    pub(super) welcome: Option<Welcome>,
}

pub(super) enum Phase {
    /// There is no connection, and the next call opens one.
    Idle,
    /// The last connection failed. Calls fail at once with `reason` until the backoff ends.
    BackingOff {
        until: Instant,
        reason: String,
    },
    /// The task is connecting, and calls are queued meanwhile.
    Connecting,
    Open,
    /// The peer is shutting down. Sent calls still wait for their responses, and new calls fail.
    Draining,
    Closed,
}

impl State {
    pub(super) fn new(options: &CallerOptions) -> Self {
        Self {
            phase: Phase::Idle,
            calls: Calls::default(),
            queue: Queue::default(),
            task: None,
            earliest: None,
            response_rate: ResponseRate::default(),
            backoff: Backoff::new(options.backoff_min, options.backoff_max),
            welcome: None,
        }
    }

    /// Checks that a new call may be queued. Returns whether a connection must be opened for it.
    pub(super) fn admit(&mut self, options: &CallerOptions, deadline: Deadline) -> Result<bool, CallError> {
        let must_connect = match &self.phase {
            Phase::Idle => true,
            Phase::Connecting | Phase::Open => false,
            Phase::BackingOff { until, reason } if Instant::now() < *until => {
                return Err(CallError::Unreachable(reason.clone()));
            }
            Phase::BackingOff { .. } => true,
            Phase::Draining => return Err(CallError::Fault(Fault::ShuttingDown)),
            Phase::Closed => return Err(closed()),
        };
        if self.calls.ahead() >= options.queue_calls_max || self.queue.bytes() >= options.queue_bytes_max {
            return Err(CallError::Overloaded);
        }
        if self.calls.ahead() >= options.shed_calls_min {
            let wait = self.response_rate.expected_wait(self.calls.ahead(), self.calls.responses(), Instant::now());
            if wait.is_some_and(|wait| wait > deadline.remaining()) {
                return Err(CallError::Overloaded);
            }
        }
        Ok(must_connect)
    }

    pub(super) fn enqueue(
        &mut self,
        method: Method,
        (deadline, slow_at): (Deadline, Option<Instant>),
        write: impl FnOnce(&mut Vec<u8>, &mut Splices) -> Result<(), WireError>,
    ) -> Result<u64, CallError> {
        let id = self.calls.open(deadline, slow_at);
        let head = RequestHead { id, method: method as u8, timeout_ms: 0, trace: trace::current() };
        if let Err(error) = self.queue.push(head, write) {
            self.calls.abandon(id);
            return Err(error);
        }
        let instant = slow_at.map_or(deadline.instant(), |slow_at| slow_at.min(deadline.instant()));
        self.earliest = Some(self.earliest.map_or(instant, |known| known.min(instant)));
        Ok(id)
    }

    /// Cancels a call. If it is a long-running call that was already sent, a cancellation is queued for the peer.
    ///
    /// Returns the call's waker, to be dropped, and the waker of the connection's task, to be woken. Both must happen
    /// outside the lock.
    pub(super) fn cancel(&mut self, id: u64, method: Method) -> (Option<Waker>, Option<Waker>) {
        let mut task = None;
        if method.may_take_long() && matches!(self.phase, Phase::Open) && self.calls.is_in_flight(id) {
            let head = RequestHead { id, method: method as u8, timeout_ms: 0, trace: None };
            self.queue.push_cancellation(head);
            task = self.task.take();
        }
        self.queue.note_ended_call();
        (self.calls.abandon(id), task)
    }

    /// Handles the peer's goodbye. Unsent calls fail with `ShuttingDown`, because they were certainly not executed.
    pub(super) fn begin_draining(&mut self, wakers: &mut Vec<Waker>) {
        if matches!(self.phase, Phase::Closed) {
            return;
        }
        self.phase = Phase::Draining;
        self.queue = Queue::default();
        self.earliest =
            self.calls.finish_where(wakers, |_, is_sent| (!is_sent).then_some(CallError::Fault(Fault::ShuttingDown)));
    }

    pub(super) fn fail_all(&mut self, wakers: &mut Vec<Waker>, error: impl Fn(bool) -> CallError) {
        self.queue = Queue::default();
        self.earliest = self.calls.finish_where(wakers, |_, is_sent| Some(error(is_sent)));
    }
}

pub(super) fn closed() -> CallError {
    CallError::Unreachable("the caller was closed".to_owned())
}
