//! Keeps a slow client from holding on to a buffer that its response shares.
//!
//! A large raw value is a slice of the buffer in which it arrived from its node. That buffer can be much larger than the
//! value, and only the value counts against the router's memory budget. So the socket is offered the slice once, and what
//! it does not accept at once is copied.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that accepts a vectored write completely, unless it is still sending the previous one.
pub(super) struct WriteOnce<S> {
    stream: S,
    /// The rest of the last vectored write.
    unsent: Bytes,
}

impl<S: AsyncWrite + Unpin> WriteOnce<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self { stream, unsent: Bytes::new() }
    }

    /// Returns the stream. It must have been flushed.
    pub(super) fn into_inner(self) -> S {
        debug_assert!(self.unsent.is_empty(), "a part of a response would be lost");
        self.stream
    }

    fn poll_unsent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written if written == self.unsent.len() => self.unsent = Bytes::new(),
                written => self.unsent.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteOnce<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteOnce<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(context))?;
        if let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write_vectored(context, slices) {
            return Poll::Ready(written);
        }
        self.unsent = slices.iter().map(|slice| &slice[..]).collect::<Vec<_>>().concat().into();
        Poll::Ready(Ok(self.unsent.len()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn a_write_ends_without_the_client_and_the_next_one_waits_for_it() {
        let (mut client, server) = duplex(4);
        let (mut server, mut response) = (WriteOnce::new(server), Buf::chain(&b"head "[..], &b"and body"[..]));
        assert!(server.write_all_buf(&mut response).now_or_never().is_some());
        assert!(server.write_all_buf(&mut &b"next"[..]).now_or_never().is_none());
        let mut received = String::new();
        let (sent, read) = tokio::join!(server.shutdown(), client.read_to_string(&mut received));
        assert!(sent.is_ok() && read.is_ok());
        assert_eq!(received, "head and body");
    }
}
