//! The state behind a link's lock, and how calls are admitted, queued and cancelled.

use std::{mem, task::Waker};

use ringhold_model::wire::{Fault, Method, WireError};
use tokio::time::Instant;

use super::response_rate::ResponseRate;
use crate::{
    backoff::Backoff,
    caller::CallerOptions,
    calls::Calls,
    deadline::Deadline,
    error::CallError,
    frame::{self, RequestHead},
    hello::Welcome,
    splice::Splices,
    trace,
};

/// The mutable state of a link.
pub(super) struct State {
    pub(super) phase: Phase,
    pub(super) calls: Calls,
    /// The encoded requests that the connection's task has not picked up yet. `queued` has the call id and the offset
    /// of each.
    queue: Vec<u8>,
    pub(super) queued: Vec<(u64, usize)>,
    /// The large values that belong between the bytes of `queue`.
    splices: Splices,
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
            queue: Vec::new(),
            queued: Vec::new(),
            splices: Splices::default(),
            task: None,
            earliest: None,
            response_rate: ResponseRate::default(),
            backoff: Backoff::new(options.backoff_min, options.backoff_max),
            welcome: None,
        }
    }

    /// Returns the total size of the queued requests.
    pub(super) const fn queued_bytes(&self) -> usize {
        self.queue.len() + self.splices.bytes()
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
        if self.calls.ahead() >= options.queue_calls_max || self.queued_bytes() >= options.queue_bytes_max {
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
        let start = frame::begin_request(&mut self.queue, head);
        let spliced_before = self.splices.bytes();
        let written = write(&mut self.queue, &mut self.splices).map_err(CallError::Malformed);
        if let Err(error) = written.and_then(|()| finish(&mut self.queue, start, self.splices.bytes() - spliced_before))
        {
            self.queue.truncate(start);
            self.splices.truncate(start);
            self.calls.abandon(id);
            return Err(error);
        }
        self.queued.push((id, start));
        let instant = slow_at.map_or(deadline.instant(), |slow_at| slow_at.min(deadline.instant()));
        self.earliest = Some(self.earliest.map_or(instant, |known| known.min(instant)));
        Ok(id)
    }

    /// Moves the queued requests to `outbox`, and sets each one's remaining timeout. A cancelled request gets timeout
    /// 0, so the peer does not execute it. Returns the current instant, or `None` if the queue was empty.
    pub(super) fn take_queued(&mut self, (outbox, splices): (&mut Vec<u8>, &mut Splices)) -> Option<Instant> {
        if self.queue.is_empty() {
            // Only the outbox frees an oversized buffer. If the queue has one, swap it into the outbox to get it freed.
            if outbox.is_empty() && self.queue.capacity() > outbox.capacity().max(crate::pipe::KEEP_BYTES_MAX) {
                mem::swap(outbox, &mut self.queue);
            }
            return None;
        }
        let now = Instant::now();
        for (id, start) in self.queued.drain(..) {
            let timeout_ms = self.calls.mark_sent(id).map_or(0, |deadline| deadline.timeout_ms_at(now));
            frame::set_timeout(&mut self.queue, start, timeout_ms);
        }
        splices.take_from(&mut self.splices, outbox.len());
        if outbox.is_empty() {
            mem::swap(outbox, &mut self.queue);
        } else {
            outbox.append(&mut self.queue);
        }
        Some(now)
    }

    /// Cancels a call. If it is a long-running call that was already sent, a cancellation is queued for the peer.
    ///
    /// Returns the call's waker, to be dropped, and the waker of the connection's task, to be woken. Both must happen
    /// outside the lock.
    pub(super) fn cancel(&mut self, id: u64, method: Method) -> (Option<Waker>, Option<Waker>) {
        let mut task = None;
        if method.may_take_long() && matches!(self.phase, Phase::Open) && self.calls.is_in_flight(id) {
            let head = RequestHead { id, method: method as u8, timeout_ms: 0, trace: None };
            let start = frame::begin_request(&mut self.queue, head);
            frame::finish(&mut self.queue, start).expect("a head alone is far below the limit");
            task = self.task.take();
        }
        (self.calls.abandon(id), task)
    }

    /// Handles the peer's goodbye. Unsent calls fail with `ShuttingDown`, because they were certainly not executed.
    pub(super) fn begin_draining(&mut self, wakers: &mut Vec<Waker>) {
        if matches!(self.phase, Phase::Closed) {
            return;
        }
        self.phase = Phase::Draining;
        self.clear_queue();
        self.earliest =
            self.calls.finish_where(wakers, |_, is_sent| (!is_sent).then_some(CallError::Fault(Fault::ShuttingDown)));
    }

    pub(super) fn fail_all(&mut self, wakers: &mut Vec<Waker>, error: impl Fn(bool) -> CallError) {
        self.clear_queue();
        self.earliest = self.calls.finish_where(wakers, |_, is_sent| Some(error(is_sent)));
    }

    fn clear_queue(&mut self) {
        (self.queue, self.splices) = Default::default();
        self.queued.clear();
    }
}

pub(super) fn closed() -> CallError {
    CallError::Unreachable("the caller was closed".to_owned())
}

fn finish(queue: &mut Vec<u8>, start: usize, spliced_bytes: usize) -> Result<(), CallError> {
    frame::finish_spliced(queue, start, spliced_bytes).map_err(|error| CallError::Fault(error.as_fault()))
}
