//! Limits the connections of the health port, so that a monitor that leaks them cannot use up the node's open files.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    task::{Context, Poll},
};

use axum::serve::Listener;
use rustix::process::{Resource, getrlimit};
use tokio::io::{AsyncRead, Join, ReadBuf, ReadHalf, WriteHalf, join, split};
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};

/// The most open connections, unless an eighth of the limit of open files is less.
const CONNECTIONS_MAX: u64 = 1_024;

/// A listener that closes its oldest connection when it has too many.
pub(super) struct Limited<L> {
    listener: L,
    connections_max: usize,
    /// One token per connection, oldest first. It is cancelled when the connection has ended, or to end it.
    open: VecDeque<CancellationToken>,
}

/// The reading side of a connection, which ends when its token is cancelled.
pub(super) struct Reader<S> {
    stream: ReadHalf<S>,
    evicted: Pin<Box<WaitForCancellationFutureOwned>>,
    _ended: DropGuard,
}

impl<L> Limited<L> {
    pub(super) fn new(listener: L) -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self { listener, connections_max: (files / 8).min(CONNECTIONS_MAX) as usize, open: VecDeque::new() }
    }
}

impl<L: Listener> Listener for Limited<L> {
    type Io = Join<Reader<L::Io>, WriteHalf<L::Io>>;
    type Addr = L::Addr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        // Let an evicted connection close before the next one is accepted.
        tokio::task::yield_now().await;
        let (stream, from) = self.listener.accept().await;
        self.open.retain(|token| !token.is_cancelled());
        if self.open.len() >= self.connections_max {
            self.open.pop_front().iter().for_each(CancellationToken::cancel);
        }
        let (token, (stream, writer)) = (CancellationToken::new(), split(stream));
        self.open.push_back(token.clone());
        let reader = Reader { stream, evicted: Box::pin(token.clone().cancelled_owned()), _ended: token.drop_guard() };
        (join(reader, writer), from)
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

impl<S: AsyncRead> AsyncRead for Reader<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.evicted.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Ok(())),
            Poll::Pending => Pin::new(&mut self.stream).poll_read(cx, buf),
        }
    }
}
