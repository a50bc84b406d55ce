//! Reports the progress of a long listing or removal, so that a client can tell it from a stalled router.
//!
//! A client asks for this with its `Accept` header. A request that ends quickly still gets the ordinary response.
//! Otherwise the status is 200, and the body has one JSON object per line:
//!
//! ```text
//! {"ranges":312,"ranges_total":1024,"deleted_count":70000}      whenever the request has advanced
//! {"status":200}                                                the status of the ordinary response
//! {"success":true,…}                                            its body
//! ```

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream};
use http::header::{ACCEPT, CONTENT_TYPE};
use ringhold_router_core::cache::{Observer, Progress};
use tokio::time::timeout;

use crate::{
    context::{origin::Origin, state::ApiState},
    definition::{Input, JsonResponse},
    error::ApiError,
};

const MEDIA_TYPE: &str = "application/vnd.ringhold.progress+ndjson";
/// The shortest time between two reports, and before the first.
const INTERVAL: Duration = Duration::from_millis(250);

type Handling<A> = BoxFuture<'static, Result<A, ApiError>>;

/// Wraps a handler, so that it reports its progress to the clients that accept that.
pub(super) fn with_progress<B, Q, A, F>(
    handler: fn(Arc<ApiState>, Input<B, Q>) -> F,
) -> impl Fn(Arc<ApiState>, Input<B, Q>) -> Handling<Response> + Clone + Send + Sync
where
    A: JsonResponse + Send + 'static,
    F: Future<Output = Result<A, ApiError>> + Send + 'static,
{
    move |api, input| {
        let mut accepted = input.head.headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
        if !accepted.any(|types| types.contains(MEDIA_TYPE)) {
            return handler(api, input).map(|result| result.map(IntoResponse::into_response)).boxed();
        }
        let id = input.head.extensions.get::<Origin>().map(|origin| origin.id.as_str().to_owned()).unwrap_or_default();
        let observer = Observer::default();
        Watched { handling: observer.watch(handler(api, input)).boxed(), observer, steps: 0, id }.respond().boxed()
    }
}

/// A request whose progress is reported.
struct Watched<A> {
    handling: Handling<A>,
    observer: Observer,
    /// The observer's steps at the last report.
    steps: u64,
    /// The request's id.
    id: String,
}

impl<A: JsonResponse + Send + 'static> Watched<A> {
    async fn respond(mut self) -> Result<Response, ApiError> {
        if let Some(result) = self.advance().await {
            return result.map(IntoResponse::into_response);
        }
        let first = stream::iter([self.report()]);
        let rest = stream::unfold(Some(self), |watched| async move {
            let mut watched = watched?;
            let (status, body) = match watched.advance().await {
                None => return Some((watched.report(), Some(watched))),
                Some(Ok(response)) => (200, response.json()),
                Some(Err(error)) => (error.status().as_u16(), error.body(&watched.id)),
            };
            Some(([format!("{{\"status\":{status}}}\n").as_bytes(), &body, b"\n"].concat(), None))
        });
        let body = Body::from_stream(first.chain(rest).map(Ok::<_, Infallible>));
        // The second header keeps nginx from collecting the lines.
        Ok(([(CONTENT_TYPE.as_str(), MEDIA_TYPE), ("x-accel-buffering", "no")], body).into_response())
    }

    /// Returns the request's result, or `None` as soon as a report is due.
    async fn advance(&mut self) -> Option<Result<A, ApiError>> {
        loop {
            if let Ok(result) = timeout(INTERVAL, &mut self.handling).await {
                return Some(result);
            }
            if std::mem::replace(&mut self.steps, self.observer.steps()) != self.steps {
                return None;
            }
        }
    }

    fn report(&self) -> Vec<u8> {
        let Progress { ranges, ranges_total, removed, .. } = self.observer.progress();
        format!("{{\"ranges\":{ranges},\"ranges_total\":{ranges_total},\"deleted_count\":{removed}}}\n").into_bytes()
    }
}
