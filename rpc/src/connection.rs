//! The task that owns a caller's connection. It connects, and then sends requests and delivers responses until the
//! connection ends.

use std::{
    future::poll_fn,
    io, mem,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use tokio::{
    task::yield_now,
    time::{Instant, timeout},
};

use crate::{
    alarm::Alarm,
    frame::{self, PROBE, RequestHead},
    link::{End, Link, LinkStatus},
    pipe::{Pipe, ReadOutcome},
    silence::{Silence, Verdict},
    transport::Stream,
};

/// The limit on unsent bytes in the send buffer. Further requests stay queued in the [`Link`], where they can expire or be
/// shed, and are known to be unsent if the connection breaks.
const UNSENT_BYTES_MAX: usize = 16 << 10;

/// The batch size, in bytes, at which queued requests are sent without waiting for more.
const GATHER_BYTES: usize = 16 << 10;
/// The bytes that are read before the callers get a turn. Only they can drop a response for which there is no memory.
const TURN_BYTES: usize = 1 << 20;
/// The call id of a liveness probe. No real call has this id.
const PROBE_ID: u64 = u64::MAX;

/// Runs one connection of `link`, from connecting until it ends.
pub(crate) async fn run(link: Arc<Link>) {
    let mut guard = Guard { link, end: Some(End::Broken { reason: "the runtime ended".to_owned(), was_heard: false }) };
    let end = attempt(&guard.link).await;
    guard.end = Some(end);
}

/// Fails the pending calls when the task ends, even if it is dropped along with its runtime.
struct Guard {
    link: Arc<Link>,
    end: Option<End>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(end) = self.end.take() {
            self.link.connection_ended(end);
        }
    }
}

async fn attempt(link: &Link) -> End {
    let connecting = link.connector.introduce(link.address(), &link.options.hello);
    let connected = tokio::select! {
        biased;
        connected = timeout(link.options.connect_timeout, connecting) => connected,
        () = until_closed(link) => return End::Failed("the caller was closed".to_owned()),
    };
    match connected {
        Ok(Ok((stream, welcome))) => {
            link.opened(welcome);
            let mut connection = Connection::new(link, stream);
            let end = poll_fn(|cx| connection.poll(cx)).await;
            if let End::Broken { reason, .. } = &end {
                tracing::debug!(address = link.address(), reason, "a connection was lost");
            }
            end
        }
        Ok(Err(error)) => End::Failed(error.to_string()),
        Err(_) => End::Failed("no connection within the time allowed".to_owned()),
    }
}

/// Times out the calls that are queued while the connection is being opened. Returns when the caller is closed.
async fn until_closed(link: &Link) {
    let mut alarm = Alarm::new(Instant::now() + link.options.connect_timeout);
    poll_fn(|cx| {
        loop {
            let status = link.poll_status(cx);
            if status.is_closed {
                return Poll::Ready(());
            }
            let Some(earliest) = status.earliest else { return Poll::Pending };
            if alarm.poll(cx, earliest).is_pending() {
                return Poll::Pending;
            }
            link.expire(Instant::now());
        }
    })
    .await;
}

struct Connection<'a, S> {
    link: &'a Link,
    pipe: Pipe<S>,
    silence: Silence,
    alarm: Alarm,
    is_draining: bool,
    was_heard: bool,
    /// Whether the previous poll yielded, so that more requests could join the next write, or callers could run.
    has_yielded: bool,
    /// The bytes that have been read since the task last waited or yielded.
    read_bytes: usize,
    /// A scratch list of the callers to wake, kept to reuse its allocation.
    wakers: Vec<Waker>,
}

impl<'a, S: Stream> Connection<'a, S> {
    fn new(link: &'a Link, stream: S) -> Self {
        let silence = Silence::new(link.options.silence_max, link.options.idle_probe, Instant::now());
        Self {
            link,
            pipe: Pipe::new(stream),
            alarm: Alarm::new(silence.next_check()),
            silence,
            is_draining: false,
            was_heard: false,
            has_yielded: false,
            read_bytes: 0,
            wakers: Vec::new(),
        }
    }

    /// Sends and receives as much as possible. Becomes ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        if !mem::take(&mut self.has_yielded) && self.is_gathering() {
            return self.yield_once(cx);
        }
        self.read_bytes = 0;
        loop {
            match self.step(cx) {
                Ok(Step::Again) if self.read_bytes >= TURN_BYTES => return self.yield_once(cx),
                Ok(Step::Again) => {}
                Ok(Step::Wait) => return Poll::Pending,
                Ok(Step::Done) => return Poll::Ready(End::PeerShutDown),
                Err(error) => {
                    return Poll::Ready(End::Broken { reason: error.to_string(), was_heard: self.was_heard });
                }
            }
        }
    }

    /// Reschedules this task for after the runtime has run the others and polled its sockets.
    fn yield_once(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        self.has_yielded = true;
        let _ = pin!(yield_now()).poll(cx);
        Poll::Pending
    }

    /// Returns whether to yield once before writing, so that more calls can join the batch. One socket write costs as
    /// much as many small calls, and the other tasks on this thread are likely to add some. A single call is sent at
    /// once.
    fn is_gathering(&self) -> bool {
        let (calls, bytes) = self.link.queued();
        calls > 1 && bytes < GATHER_BYTES
    }

    fn step(&mut self, cx: &mut Context<'_>) -> io::Result<Step> {
        let may_take = !self.is_draining && self.pipe.unsent() < UNSENT_BYTES_MAX;
        let outbox = may_take.then_some(self.pipe.outbox_and_splices());
        let status = self.link.poll_requests(cx, outbox, &mut self.wakers);
        if status.is_closed {
            return Err(io::Error::other("the caller was closed"));
        }
        if let Some(now) = status.dequeued_at {
            self.silence.sent(now);
        }
        let has_capacity_again = self.write(cx)? && status.has_queued;
        if has_capacity_again {
            self.link.note_progress();
        }
        let buffered = self.pipe.inbox().len();
        if let Poll::Ready(moved) = self.pipe.poll_read(cx)? {
            self.read_bytes += self.pipe.inbox().len() - buffered;
            self.handle_read(moved)?;
            return Ok(Step::Again);
        }
        if self.is_draining && !self.link.has_calls_in_flight() {
            return Ok(Step::Done);
        }
        if has_capacity_again {
            return Ok(Step::Again);
        }
        self.check_timers(cx, &status)
    }

    /// Writes to the socket. Returns whether any bytes were written.
    fn write(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let moved = self.pipe.poll_write(cx)?;
        if moved > 0 && self.pipe.unsent() > 0 {
            self.silence.wrote_part(Instant::now());
        }
        Ok(moved > 0)
    }

    fn handle_read(&mut self, moved: ReadOutcome) -> io::Result<()> {
        if moved == ReadOutcome::Ended {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.was_heard = true;
        let delivered = self.link.deliver(&mut self.pipe, &mut self.wakers).map_err(io::Error::other)?;
        self.is_draining |= delivered.is_goodbye;
        self.silence.heard(Instant::now(), delivered.is_more_due);
        Ok(())
    }

    fn check_timers(&mut self, cx: &mut Context<'_>, status: &LinkStatus) -> io::Result<Step> {
        let next_check = self.silence.next_check();
        let at = status.earliest.map_or(next_check, |earliest| earliest.min(next_check));
        if self.alarm.poll(cx, at).is_pending() {
            return Ok(Step::Wait);
        }
        let now = Instant::now();
        if status.earliest.is_some_and(|earliest| earliest <= now) {
            self.link.expire(now);
        }
        if next_check <= now {
            match self.silence.check(now) {
                Verdict::Fine => {}
                Verdict::Probe => self.probe()?,
                Verdict::Dead => return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer is silent")),
            }
        }
        Ok(Step::Again)
    }

    fn probe(&mut self) -> io::Result<()> {
        let outbox = self.pipe.outbox();
        let probe = RequestHead { id: PROBE_ID, method: PROBE, timeout_ms: u32::MAX, trace: None };
        let start = frame::begin_request(outbox, probe);
        frame::finish(outbox, start).map_err(io::Error::other)
    }
}

enum Step {
    Again,
    Wait,
    /// The peer is shutting down, and has responded to all calls that were sent.
    Done,
}
