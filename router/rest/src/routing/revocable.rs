//! Ends uploads and streamed responses when their caller's credential is revoked or expires.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use axum::body::Body;
use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use ringhold_router_core::cache::{Cache, Caller};

/// A body that fails instead of yielding another frame once the credential is revoked or has expired.
pub(super) struct RevocableBody {
    body: Body,
    cache: Cache,
    caller: Caller,
    /// A future that completes when the credential becomes invalid, which wakes a reader that is waiting for a frame.
    /// `None` once it has completed.
    lapsed: Option<BoxFuture<'static, ()>>,
}

impl RevocableBody {
    pub(super) fn wrap(body: Body, cache: &Cache, caller: &Caller) -> Body {
        let (own_cache, own_caller) = (cache.clone(), caller.clone());
        let lapsed = async move { _ = own_cache.lapsed(&own_caller).await }.boxed();
        Body::new(Self { body, cache: cache.clone(), caller: caller.clone(), lapsed: Some(lapsed) })
    }
}

impl HttpBody for RevocableBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.lapsed.take_if(|lapsed| lapsed.poll_unpin(context).is_ready());
        if self.lapsed.is_none() || self.cache.confirm(&self.caller).is_err() {
            let error = io::Error::other("the credential was revoked or has expired");
            return Poll::Ready(Some(Err(axum::Error::new(error))));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
