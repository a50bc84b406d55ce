//! A socket wrapper that enforces timeouts on a peer that does not read its response, does not finish a request's head,
//! or stays idle. Request bodies have their own deadlines where they are read.
//!
//! It also implements a lingering close. Closing a socket with unread input sends a TCP reset, which can make the peer
//! discard the last response, so remaining input is drained first.

use std::{
    future::Future,
    io,
    mem::MaybeUninit,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::BytesMut;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep, sleep_until},
};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::{
    accept::ServeOptions,
    activity::{Activity, LAST_CALL, Phase},
};
use crate::usage::count_bytes;

/// The unit in which bodies are read, in bytes.
pub const BUFFER_BYTES: usize = 64 * 1024;
/// The longest time for which input is drained after the last response.
const LINGER: Duration = Duration::from_secs(2);
/// The size of the buffer into which input is drained, in bytes.
const LINGER_BYTES: usize = 16 * 1024;
/// The minimum growth of the read buffer in bytes, which is enough for a head and a small body.
const READ_BYTES_MIN: usize = 8 * 1024;

/// A stream with timeouts. A stalled write or an incomplete head fails with `TimedOut`, and an idle timeout appears as
/// the end of the stream.
pub struct TimedIo<S> {
    stream: S,
    /// The bytes that have been received but not consumed yet.
    pub inbox: BytesMut,
    /// The state of the connection.
    pub activity: Arc<Activity>,
    options: ServeOptions,
    /// Wakes an idle connection when it is asked to close.
    leave: Pin<Box<WaitForCancellationFutureOwned>>,
    /// The timer for read timeouts. It is reset lazily, so its deadline is often earlier than the current timeout.
    read_timer: Option<Pin<Box<Sleep>>>,
    /// The timer for a blocked write.
    write_timer: Option<Pin<Box<Sleep>>>,
    /// The timer for the lingering close.
    linger_timer: Option<Pin<Box<Sleep>>>,
    /// Whether the connection has timed out while idle, in which case there is no input to drain.
    is_over: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> TimedIo<S> {
    /// Wraps `stream` in the timeouts of `options`.
    pub fn new(stream: S, activity: Arc<Activity>, options: ServeOptions) -> Self {
        let (read_timer, write_timer, linger_timer) = (None, None, None);
        let (inbox, leave) = (BytesMut::new(), Box::pin(activity.told_to_leave()));
        Self { stream, inbox, activity, options, leave, read_timer, write_timer, linger_timer, is_over: false }
    }

    /// Returns a duration after which any of the connection's read timeouts has expired.
    #[inline]
    pub fn patience(&self) -> Duration {
        self.options.idle_timeout + 2 * self.options.head_timeout
    }

    /// Reads more input into the inbox, after reserving capacity for `bytes` in total. Returns the number of bytes
    /// read, where 0 means the end of the stream.
    pub fn poll_fill(&mut self, bytes: usize, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.activity.is_disconnected() {
            return Poll::Ready(Ok(0));
        }
        let missing = bytes.saturating_sub(self.inbox.len());
        if self.inbox.capacity() - self.inbox.len() < missing.max(READ_BYTES_MIN / 4) {
            // Reserve a little more than is missing. Otherwise the bytes right after a large value would double the
            // buffer's capacity.
            self.inbox.reserve(if missing > READ_BYTES_MIN / 2 {
                missing + READ_BYTES_MIN / 2
            } else {
                READ_BYTES_MIN
            });
        }
        let polled = pin!(self.stream.read_buf(&mut self.inbox)).poll(context);
        if let Poll::Ready(Ok(read)) = polled {
            count_bytes(read, 0);
        }
        if polled.is_pending() { self.poll_read_timeout(context).map_ok(|()| 0) } else { polled }
    }

    /// Restarts the timeout of a blocked write. Call this when the peer has made progress in some other way, such as by
    /// sending data.
    pub fn restart_write_stall(&mut self) {
        self.write_timer = None;
    }

    /// Puts consumed bytes back at the front of the inbox, for another parser to read.
    #[inline]
    pub fn put_back(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            let after = std::mem::replace(&mut self.inbox, bytes.into());
            self.inbox.extend_from_slice(&after);
        }
    }

    /// If the inbox is empty, frees a buffer that a large request has grown. A small buffer is rewound instead, so that
    /// the next request reuses memory that is still in the CPU cache.
    pub fn tidy(&mut self) {
        if self.inbox.is_empty() {
            let _ = self.inbox.try_reclaim(self.inbox.capacity() + 1);
            if self.inbox.capacity() > BUFFER_BYTES {
                self.inbox = BytesMut::new();
            }
        }
    }

    /// Applies the current phase's timeout to a read that has no data.
    fn poll_read_timeout(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ServeOptions { head_timeout, idle_timeout, .. } = self.options;
        let phase = self.activity.phase();
        let end = match phase {
            Phase::Answering | Phase::Sending => return Poll::Pending,
            Phase::Head(since) => since + head_timeout,
            Phase::New(since) | Phase::Idle(since) if self.leave.as_mut().poll(context).is_ready() => since + LAST_CALL,
            Phase::New(since) => since + head_timeout,
            Phase::Idle(since) => since + idle_timeout,
        };
        ready!(self.sleep_until(end, context));
        if let Phase::Head(_) = phase {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        // Report the end of the stream, so that the reader treats the idle timeout like a normal close by the peer.
        self.is_over = true;
        Poll::Ready(Ok(()))
    }

    /// Returns `Ready` once `end` has passed. Every request moves `end` later, and resetting the timer each time would
    /// be costly. So the timer keeps its earlier deadline, and is reset to `end` only when it fires.
    fn sleep_until(&mut self, end: Instant, context: &mut Context<'_>) -> Poll<()> {
        if self.read_timer.as_ref().is_some_and(|timer| !timer.is_elapsed() && timer.deadline() <= end) {
            return Poll::Pending;
        }
        let timer = self.read_timer.get_or_insert_with(|| Box::pin(sleep_until(end)));
        while Instant::now() < end {
            if timer.is_elapsed() || timer.deadline() > end {
                timer.as_mut().reset(end);
            }
            ready!(timer.as_mut().poll(context));
        }
        Poll::Ready(())
    }

    /// Discards input until the peer closes the connection or [`LINGER`] has passed.
    fn linger(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let end = self.linger_timer.get_or_insert_with(|| Box::pin(sleep(LINGER)));
        if end.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        let mut waste = [MaybeUninit::uninit(); LINGER_BYTES];
        loop {
            let mut buffer = ReadBuf::uninit(&mut waste);
            match ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer)) {
                Ok(()) if !buffer.filled().is_empty() => {}
                _ => return Poll::Ready(()),
            }
        }
    }

    /// Writes with `write`, and fails if the write stalls.
    #[inline]
    fn write_with_timeout(
        &mut self,
        context: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if self.activity.is_disconnected() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let polled = write(Pin::new(&mut self.stream), context);
        if let Poll::Ready(Ok(written)) = polled {
            count_bytes(0, written);
        }
        if polled.is_ready() {
            self.write_timer = None;
            return polled;
        }
        let stall = self.options.write_stall;
        let sleep = self.write_timer.get_or_insert_with(|| Box::pin(sleep(stall)));
        if sleep.deadline() < Instant::now() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        ready!(sleep.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for TimedIo<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.activity.is_disconnected() {
            return Poll::Ready(Ok(()));
        }
        if !self.inbox.is_empty() {
            let known = self.inbox.len().min(buffer.remaining());
            buffer.put_slice(&self.inbox.split_to(known));
            self.activity.heard();
            return Poll::Ready(Ok(()));
        }
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if polled.is_pending() {
            return self.poll_read_timeout(context);
        }
        count_bytes(buffer.filled().len() - before, 0);
        self.activity.heard();
        polled
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TimedIo<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write_with_timeout(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write_with_timeout(context, |stream, context| stream.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.activity.sent();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.linger_timer.is_none() {
            ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
        }
        if self.is_over || self.activity.is_disconnected() {
            return Poll::Ready(Ok(()));
        }
        self.linger(context).map(Ok)
    }
}
