//! The task that owns a served connection. It reads requests, passes them to the service, and writes the responses.

mod outgoing;

use std::{
    future::poll_fn,
    io, mem,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use bytes::Bytes;
use ringhold_model::wire::{Fault, Method, encode_onto};
use tokio::{runtime::Handle, task::yield_now, time::Instant};
use tokio_util::sync::CancellationToken;

use self::outgoing::Waiting;
use crate::{
    alarm::Alarm,
    deadline::Deadline,
    frame::{self, FrameError, PROBE, RequestHead, Status},
    hello::Hello,
    later::DeferredResponses,
    overload::{LinkQueue, Recent},
    pipe::{Pipe, ReadOutcome},
    placement::Home,
    serve::{Call, Handled, ReplyBuffer, ServeLimits, Service},
    trace::TraceContext,
    transport::Stream,
};

/// The interval at which the idle and write timeouts are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest delay that is assumed between a timer's deadline and its firing, even on a busy thread.
const TIMERS_LATE_MAX: Duration = Duration::from_millis(100);

/// The shortest interval between two receipts.
const RECEIPT_INTERVAL: Duration = Duration::from_millis(200);

/// The time after which a connection that still has requests lets the worker's other tasks run, such as replication.
const SLICE: Duration = Duration::from_micros(500);
/// The number of requests between two readings of the clock.
const SLICE_CHECK_REQUESTS: u32 = 16;

/// A request, and the instant at which it was read. Its timeout counts from then.
type Request = (RequestHead, Bytes, Instant);

pub(crate) struct Session<S> {
    pipe: Pipe<S>,
    hello: Hello,
    service: Arc<dyn Service>,
    limits: ServeLimits,
    deferred: DeferredResponses,
    home: Home,
    /// The runtime on which the deferred responses have begun.
    runtime: Handle,
    /// The requests and responses that wait because earlier responses fill the link. In the socket's buffer, a request's age
    /// would be unknown.
    waiting: LinkQueue<Waiting>,
    /// The memory of the requests in that queue, and of the responses.
    waiting_bytes: usize,
    held_bytes: usize,
    /// The bytes that the link has just taken.
    carried: Recent,
    slice: Slice,
    next_receipt: Instant,
    alarm: Alarm,
    next_check: Instant,
    /// The instant of the last read.
    received_at: Instant,
    /// The instant since which the peer has read none of the waiting responses.
    stalled_since: Option<Instant>,
    /// The end of the grace period, once a shutdown has begun.
    drain_deadline: Option<Instant>,
}

/// The state of the connection's turn on its worker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Slice {
    /// No request has been handled since the task was woken.
    New,
    Running(Instant),
    /// The time is used up, and the inbox may still hold requests.
    Over,
    /// The task has yielded, and must look into the inbox before it reads.
    Resumed,
}

impl<S: Stream> Session<S> {
    pub(crate) fn new(stream: S, hello: Hello, service: Arc<dyn Service>, limits: ServeLimits) -> Self {
        let now = Instant::now();
        Self {
            pipe: Pipe::new(stream),
            hello,
            service,
            limits,
            deferred: DeferredResponses::default(),
            home: Home::current(),
            runtime: Handle::current(),
            waiting: LinkQueue::default(),
            waiting_bytes: 0,
            held_bytes: 0,
            carried: Recent::default(),
            slice: Slice::New,
            next_receipt: now + RECEIPT_INTERVAL,
            alarm: Alarm::new(now + CHECK_INTERVAL),
            next_check: now + CHECK_INTERVAL,
            received_at: now,
            stalled_since: None,
            drain_deadline: None,
        }
    }

    /// Handles bytes that were read from the stream before the session began.
    pub(crate) fn receive(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.pipe.receive(bytes);
        self.handle_arrived(Instant::now())
    }

    pub(crate) async fn run(mut self, cancel: &CancellationToken) -> io::Result<()> {
        {
            let (mut cancelled, mut registered) = (pin!(cancel.cancelled()), Waker::noop().clone());
            let polling = poll_fn(|cx| {
                // Polling the token takes two locks, and is needed only to give it a new waker.
                let is_cancelled = if registered.will_wake(cx.waker()) {
                    cancel.is_cancelled()
                } else {
                    registered.clone_from(cx.waker());
                    cancelled.as_mut().poll(cx).is_ready()
                };
                self.poll(cx, is_cancelled)
            });
            polling.await?;
        }
        // The peer has disconnected or its grace period is over, so a failure to close cleanly is ignored.
        poll_fn(|cx| self.pipe.poll_shutdown(cx)).await.or(Ok(()))
    }

    /// Reads, handles and writes as much as possible. Becomes ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>, is_cancelled: bool) -> Poll<io::Result<()>> {
        if self.home.update() {
            self.deferred.finish_on(&mem::replace(&mut self.runtime, Handle::current()));
        }
        if is_cancelled && self.drain_deadline.is_none() {
            self.begin_draining()?;
        }
        loop {
            match self.step(cx) {
                Ok(Step::Again) => {}
                Ok(Step::Wait) => {
                    self.slice = Slice::New;
                    return Poll::Pending;
                }
                Ok(Step::Yield) => {
                    self.slice = Slice::Resumed;
                    // Polling `yield_now` once reschedules this task for after the runtime has polled its sockets.
                    let _ = pin!(yield_now()).poll(cx);
                    return Poll::Pending;
                }
                Ok(Step::Done) => return Poll::Ready(Ok(())),
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn step(&mut self, cx: &mut Context<'_>) -> io::Result<Step> {
        self.collect_deferred(cx)?;
        let was_full = self.is_full();
        self.write(cx)?;
        if was_full && !self.is_full() {
            return Ok(Step::Again);
        }
        let has_resumed = !self.waiting.is_empty() && self.resume_waiting()?;
        match self.slice {
            Slice::Over => return Ok(Step::Yield),
            Slice::Resumed => return self.handle_arrived(Instant::now()).map(|()| Step::Again),
            Slice::New | Slice::Running(_) => {}
        }
        if self.waiting_bytes <= self.limits.reply_bytes_max
            && let Poll::Ready(moved) = self.pipe.poll_read(cx)?
        {
            if moved == ReadOutcome::Ended {
                return Ok(Step::Done);
            }
            self.received_at = Instant::now();
            self.handle_arrived(self.received_at)?;
            return Ok(Step::Again);
        }
        if has_resumed { Ok(Step::Again) } else { self.check_timers(cx) }
    }

    fn write(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let moved = self.pipe.poll_write(cx)?;
        self.note_carried(moved);
        if self.pipe.unsent() == 0 {
            self.stalled_since = None;
        } else if moved > 0 || self.stalled_since.is_none() {
            self.stalled_since = Some(Instant::now());
        }
        Ok(())
    }

    /// Appends the deferred responses that have finished to the send buffer.
    fn collect_deferred(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.holds_too_much() {
            self.deferred.resume();
        }
        while !self.is_full()
            && let Some((call @ (id, ..), reply)) = self.deferred.next_ready(cx)
        {
            match reply {
                Ok(body) if self.must_wait(body.len()) => self.enqueue_response(call, [body.into()].into()),
                Ok(body) => self.respond(id, &body)?,
                Err(fault) => self.fail(id, &fault)?,
            }
        }
        Ok(())
    }

    /// Handles the complete requests in the inbox, or lets them wait if the link is full. It stops when the slice is over.
    fn handle_arrived(&mut self, now: Instant) -> io::Result<()> {
        // Deadlines are checked here too, because a connection that always has data to read never polls its timer.
        if !self.deferred.is_empty()
            && let Some(passed) = now.checked_sub(TIMERS_LATE_MAX)
        {
            self.deferred.expire(passed);
        }
        let (start, is_resumed) = match self.slice {
            Slice::Running(start) => (start, false),
            slice => (now, slice == Slice::Resumed),
        };
        self.slice = Slice::Running(start);
        if !is_resumed && frame::peek_requests(self.pipe.inbox()).nth(1).is_some() {
            self.service.prefetch(&mut frame::peek_requests(self.pipe.inbox()));
        }
        let mut count = 0;
        while let Some(payload) = self.pipe.next_payload().map_err(protocol_error)? {
            let (head, body) = frame::split_request(payload).map_err(protocol_error)?;
            if self.waiting.is_empty() && self.has_room() {
                self.handle((head, body, self.received_at), now)?;
            } else {
                self.enqueue(head, body);
            }
            count += 1;
            if count % SLICE_CHECK_REQUESTS == 0 && start.elapsed() >= SLICE {
                self.slice = Slice::Over;
                return Ok(());
            }
        }
        if start != now && now - start >= SLICE {
            self.slice = Slice::Over;
        }
        if let Some(id) = frame::peek_id(self.pipe.inbox())
            && now >= self.next_receipt
        {
            self.next_receipt = now + RECEIPT_INTERVAL;
            self.notify(id, Status::Receipt)?;
        }
        Ok(())
    }

    #[inline]
    fn handle(&mut self, (head, body, received_at): Request, now: Instant) -> io::Result<()> {
        if head.method == PROBE {
            return self.respond(head.id, &[]);
        }
        if head.timeout_ms == 0 && self.deferred.cancel(head.id) {
            return Ok(());
        }
        let deadline = deadline_of(head, received_at);
        if head.timeout_ms == 0 || deadline.instant() <= now {
            return self.fail(head.id, &Fault::DeadlinePassed);
        }
        if self.drain_deadline.is_some() {
            return self.fail(head.id, &Fault::ShuttingDown);
        }
        let Some(method) = Method::from_u8(head.method) else {
            return self.fail(head.id, &Fault::Unsupported(format!("method {}", head.method)));
        };
        self.serve((head.id, head.trace), method, body, deadline)
    }

    /// Calls the service, which writes its response directly into the send buffer.
    fn serve(
        &mut self,
        (id, trace): (u64, Option<TraceContext>),
        method: Method,
        body: Bytes,
        deadline: Deadline,
    ) -> io::Result<()> {
        let mut outbox = self.pipe.take_outbox();
        let start = frame::begin_response(&mut outbox, id, Status::Done);
        let mut reply = ReplyBuffer::begin(outbox);
        let handled = self.service.call(Call { method, body, deadline, reply: &mut reply, hello: &self.hello, trace });
        let (call, bytes) = ((id, deadline, reply.queueing), reply.len());
        let (mut outbox, splices) = reply.into_parts();
        let finished = match &handled {
            Handled::Replied if self.needs_parts(bytes) => {
                let body_start = outbox.len() - (bytes - splices.bytes());
                let body = Bytes::copy_from_slice(&outbox[body_start..]);
                self.enqueue_response(call, splices.into_pieces(body, body_start));
                outbox.truncate(start);
                Ok(())
            }
            Handled::Replied => {
                frame::finish_spliced(&mut outbox, start, splices.bytes()).map(|()| self.pipe.splice(splices))
            }
            Handled::Failed(_) | Handled::Later(_) | Handled::Delayed(_) => {
                outbox.truncate(start);
                Ok(())
            }
        };
        self.pipe.put_outbox(outbox);
        match handled {
            Handled::Replied => finished.or_else(|error| self.fail(id, &error.as_fault())),
            Handled::Failed(fault) => self.fail(id, &fault),
            Handled::Later(_) | Handled::Delayed(_) if self.deferred.len() >= self.limits.in_flight_max => {
                self.fail(id, if method.writes_at_once() { &Fault::Unknown } else { &Fault::Overloaded })
            }
            Handled::Later(reply) => {
                self.deferred.add(call, reply, method.may_take_long());
                Ok(())
            }
            Handled::Delayed(reply) => {
                self.deferred.add(call, reply, method.may_take_long());
                self.notify(id, Status::Delayed)
            }
        }
    }

    fn respond(&mut self, id: u64, body: &[u8]) -> io::Result<()> {
        let outbox = self.pipe.outbox();
        let start = frame::begin_response(outbox, id, Status::Done);
        outbox.extend_from_slice(body);
        let finished = frame::finish(outbox, start);
        finished.or_else(|error| self.fail(id, &error.as_fault()))
    }

    fn fail(&mut self, id: u64, fault: &Fault) -> io::Result<()> {
        let outbox = self.pipe.outbox();
        let start = frame::begin_response(outbox, id, Status::Fault);
        encode_onto(fault, outbox).map_err(io::Error::other)?;
        frame::finish(outbox, start).map_err(protocol_error)
    }

    fn begin_draining(&mut self) -> io::Result<()> {
        self.drain_deadline = Some(Instant::now() + self.limits.drain_grace);
        self.next_check = Instant::now();
        self.notify(0, Status::Goodbye)
    }

    /// Sends a frame that has no body.
    fn notify(&mut self, id: u64, status: Status) -> io::Result<()> {
        let outbox = self.pipe.outbox();
        let start = frame::begin_response(outbox, id, status);
        frame::finish(outbox, start).map_err(protocol_error)
    }

    fn check_timers(&mut self, cx: &mut Context<'_>) -> io::Result<Step> {
        let at = self.deferred.due_at().map_or(self.next_check, |due_at| due_at.min(self.next_check));
        if self.alarm.poll(cx, at).is_pending() {
            return Ok(Step::Wait);
        }
        let now = Instant::now();
        self.deferred.expire(at.min(now));
        if now < self.next_check {
            return Ok(Step::Again);
        }
        self.next_check =
            self.drain_deadline.map_or(now + CHECK_INTERVAL, |drain_deadline| drain_deadline.min(now + CHECK_INTERVAL));
        if self.drain_deadline.is_some_and(|drain_deadline| drain_deadline <= now) {
            return Ok(Step::Done);
        }
        if self.stalled_since.is_some_and(|since| now - since >= self.limits.write_stall_max) {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer does not read its replies"));
        }
        if self.deferred.is_empty() && now - self.received_at >= self.limits.idle_max {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer is idle"));
        }
        Ok(Step::Again)
    }
}

enum Step {
    Again,
    Wait,
    /// There is more to do, after the worker's other tasks have run.
    Yield,
    Done,
}

#[inline]
fn deadline_of(head: RequestHead, received_at: Instant) -> Deadline {
    Deadline::since(received_at, Duration::from_millis(head.timeout_ms.into()))
}

fn protocol_error(error: FrameError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests;
