//! A socket on which a slow peer cannot stay for ever: one that does not read its answer, does not get on with the head of a request
//! that it began, or asks for nothing. (Bodies have deadlines where they are read.) And whose last answer is not lost to a peer that
//! still sends: a socket that is closed with unread bytes is reset, and the reset overtakes the answer.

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

/// The unit in which bodies are read, in bytes.
pub const BUFFER_BYTES: usize = 64 * 1024;
/// Longest time for which what a peer still sends is read and thrown away after the last answer.
const LINGER: Duration = Duration::from_secs(2);
/// Bytes thrown away in one go.
const LINGER_BYTES: usize = 16 * 1024;
/// Room for reading, at least: a head and a small body.
const ROOM_BYTES: usize = 8 * 1024;

/// Fails a write that makes no progress, and a read when a head is not complete in time; ends when nothing is asked.
pub struct TimedIo<S> {
    stream: S,
    /// What has come and was not taken yet.
    pub inbox: BytesMut,
    /// The state of the connection.
    pub activity: Arc<Activity>,
    options: ServeOptions,
    /// Wakes a connection on which nothing is asked when it is to leave.
    leave: Pin<Box<WaitForCancellationFutureOwned>>,
    /// Runs while something of the peer is waited for; mostly it is set to an earlier wait than that of now.
    reading: Option<Pin<Box<Sleep>>>,
    /// Runs while a write waits for the peer.
    waiting: Option<Pin<Box<Sleep>>>,
    /// Runs once the last answer is out.
    lingering: Option<Pin<Box<Sleep>>>,
    /// Nothing was asked for so long that nothing is expected any more.
    is_over: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> TimedIo<S> {
    /// Wraps `stream` in the timeouts of `options`.
    pub fn new(stream: S, activity: Arc<Activity>, options: ServeOptions) -> Self {
        let (reading, waiting, lingering) = (None, None, None);
        let (inbox, leave) = (BytesMut::new(), Box::pin(activity.told_to_leave()));
        Self { stream, inbox, activity, options, leave, reading, waiting, lingering, is_over: false }
    }

    /// A time after which one of its deadlines has passed, whatever it waited for.
    #[inline]
    pub fn patience(&self) -> Duration {
        self.options.idle_timeout + 2 * self.options.head_timeout
    }

    /// Reads more into the inbox, which is to have room for `bytes` in all; 0: nothing more will come.
    pub fn poll_fill(&mut self, bytes: usize, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let missing = bytes.saturating_sub(self.inbox.len());
        if self.inbox.capacity() - self.inbox.len() < missing.max(ROOM_BYTES / 4) {
            // The slack keeps the end of a large value, and what follows it, from doubling the inbox.
            self.inbox.reserve(if missing > ROOM_BYTES / 2 { missing + ROOM_BYTES / 2 } else { ROOM_BYTES });
        }
        let polled = pin!(self.stream.read_buf(&mut self.inbox)).poll(context);
        if polled.is_pending() { self.watch_peer(context).map_ok(|()| 0) } else { polled }
    }

    /// Starts the wait for the peer to read anew, because it has made other progress.
    pub fn restart_write_stall(&mut self) {
        self.waiting = None;
    }

    /// Puts back what was taken and is not for who took it.
    #[inline]
    pub fn put_back(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            let after = std::mem::replace(&mut self.inbox, bytes.into());
            self.inbox.extend_from_slice(&after);
        }
    }

    /// Gives back memory that a large request took. Else the next request comes where the last one lay, which is still near the processor.
    pub fn tidy(&mut self) {
        if self.inbox.is_empty() {
            let _ = self.inbox.try_reclaim(self.inbox.capacity() + 1);
            if self.inbox.capacity() > BUFFER_BYTES {
                self.inbox = BytesMut::new();
            }
        }
    }

    /// What a read comes to for which there is nothing now.
    fn watch_peer(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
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
        // To who reads it looks as if the peer had closed, which is what it does with a connection that it does not need.
        self.is_over = true;
        Poll::Ready(Ok(()))
    }

    /// Requests come one after the other, and each moves the end. So neither the timer is moved with it nor the clock looked at before
    /// it rings.
    fn sleep_until(&mut self, end: Instant, context: &mut Context<'_>) -> Poll<()> {
        if self.reading.as_ref().is_some_and(|timer| !timer.is_elapsed() && timer.deadline() <= end) {
            return Poll::Pending;
        }
        let timer = self.reading.get_or_insert_with(|| Box::pin(sleep_until(end)));
        while Instant::now() < end {
            if timer.is_elapsed() || timer.deadline() > end {
                timer.as_mut().reset(end);
            }
            ready!(timer.as_mut().poll(context));
        }
        Poll::Ready(())
    }

    /// Reads and throws away until the peer is done or the time is over.
    fn linger(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let end = self.lingering.get_or_insert_with(|| Box::pin(sleep(LINGER)));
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

    fn watch<T>(&mut self, context: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.waiting = None;
            return polled;
        }
        let stall = self.options.write_stall;
        let sleep = self.waiting.get_or_insert_with(|| Box::pin(sleep(stall)));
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
        if !self.inbox.is_empty() {
            let known = self.inbox.len().min(buffer.remaining());
            buffer.put_slice(&self.inbox.split_to(known));
            self.activity.heard();
            return Poll::Ready(Ok(()));
        }
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if polled.is_pending() {
            return self.watch_peer(context);
        }
        self.activity.heard();
        polled
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TimedIo<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch(context, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.watch(context, polled)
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
        if self.lingering.is_none() {
            ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
        }
        if self.is_over {
            return Poll::Ready(Ok(()));
        }
        self.linger(context).map(Ok)
    }
}
