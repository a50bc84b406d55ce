//! Body wrappers that track whether a request body was fully read, and whether a response is still being sent.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use ringhold_router_core::connections::Answering;

/// A request body that records whether it has been read to its end.
pub(super) struct TrackedBody {
    body: Incoming,
    is_read: Arc<AtomicBool>,
}

/// A handle that reports whether a request body has been read to its end.
pub(super) struct ReadFlag(Arc<AtomicBool>);

impl TrackedBody {
    pub(super) fn new(body: Incoming) -> (Self, ReadFlag) {
        let is_read = Arc::new(AtomicBool::new(body.is_end_stream()));
        (Self { body, is_read: is_read.clone() }, ReadFlag(is_read))
    }
}

impl ReadFlag {
    /// Returns whether the whole body was read, so that another request may follow on the connection.
    pub(super) fn is_read(&self) -> bool {
        self.0.load(Relaxed)
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() || self.body.is_end_stream() {
            self.is_read.store(true, Relaxed);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response body that keeps its connection marked as busy until the body has been sent or dropped.
pub(super) struct ResponseBody {
    body: axum::body::Body,
    _answering: Answering,
}

impl ResponseBody {
    pub(super) fn new(body: axum::body::Body, answering: Answering) -> Self {
        Self { body, _answering: answering }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
