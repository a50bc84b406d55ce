//! The body of a request on the fast path, read from the connection on demand.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use ringhold_router_core::connections::{BUFFER_BYTES, TimedIo};
use tokio::io::{AsyncRead, AsyncWrite};

/// The longest body, in bytes, that is returned as a single frame if it has arrived.
const WHOLE_BYTES_MAX: usize = 4 * BUFFER_BYTES;

/// The unread part of a request body.
pub(super) struct UnreadBody<'c, S> {
    pub(super) io: &'c mut TimedIo<S>,
    pub(super) left: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Body for UnreadBody<'_, S> {
    type Data = Bytes;
    type Error = axum::Error;

    /// Waits for the rest of the body. A long body is returned one buffer at a time.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.left == 0 {
            return Poll::Ready(None);
        }
        let mut wanted = if self.left <= WHOLE_BYTES_MAX { self.left } else { BUFFER_BYTES };
        while self.io.inbox.len() < wanted {
            // Grow beyond one buffer only after the client has filled it, so that a large `Content-Length` alone
            // allocates little.
            let room = if self.io.inbox.len() < BUFFER_BYTES { wanted.min(BUFFER_BYTES) } else { wanted };
            let read = self.io.poll_fill(room, context);
            if read.is_pending() && self.io.inbox.len() >= BUFFER_BYTES {
                // The reader counts only what it is given against the router's memory.
                wanted = self.io.inbox.len();
            } else if ready!(read).map_err(axum::Error::new)? == 0 {
                return Poll::Ready(Some(Err(axum::Error::new(io::Error::from(io::ErrorKind::UnexpectedEof)))));
            }
        }
        self.left -= wanted;
        let piece = self.io.inbox.split_to(wanted).freeze();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;
    use http_body_util::BodyExt;
    use ringhold_router_core::connections::{Activity, ServeOptions};
    use tokio::io::{AsyncWriteExt, duplex};
    use tokio_util::sync::CancellationToken;

    use super::*;

    #[tokio::test]
    async fn a_declared_length_gets_no_more_than_a_buffer_before_that_is_full() {
        let (mut client, server) = duplex(WHOLE_BYTES_MAX);
        let time = Duration::from_secs(60);
        let options = ServeOptions { head_timeout: time, idle_timeout: time, write_stall: time, grace: time };
        let mut io = TimedIo::new(server, Activity::begin(CancellationToken::new()), options);
        let mut body = UnreadBody { io: &mut io, left: WHOLE_BYTES_MAX };
        client.write_all(b"[").await.unwrap();
        assert!(body.frame().now_or_never().is_none());
        assert_eq!(body.io.inbox.len(), 1);
        assert!(body.io.inbox.capacity() <= BUFFER_BYTES + 4_096, "one buffer, and the slack behind it");
        client.write_all(&vec![b' '; WHOLE_BYTES_MAX - 1]).await.unwrap();
        let whole = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(whole.len(), WHOLE_BYTES_MAX);

        body.left = WHOLE_BYTES_MAX;
        client.write_all(&vec![b' '; WHOLE_BYTES_MAX - 1]).await.unwrap();
        let part = body.frame().now_or_never().expect("a stalled upload returns what it has sent");
        assert_eq!((part.unwrap().unwrap().into_data().unwrap().len(), body.left), (WHOLE_BYTES_MAX - 1, 1));
    }
}
