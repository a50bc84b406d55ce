//! Serves the requests that the fast path declines: hyper parses them and axum routes them.
//!
//! The connection returns to the fast path between requests.

use std::{
    convert::Infallible,
    future::poll_fn,
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    task::Poll,
};

use axum::body::Body;
use http::{
    HeaderValue, Request, Response, StatusCode, Version,
    header::{CONNECTION, TRANSFER_ENCODING, UPGRADE},
};
use hyper::{
    body::{Body as _, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use ringhold_rest_core::parse::raw_path;
use ringhold_router_core::{
    connections::{Activity, BUFFER_BYTES, Peer, Phase, REFUSAL_PAUSE, TimedIo},
    usage,
};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    tracked_body::{ResponseBody, TrackedBody},
    write_once::WriteOnce,
};
use crate::routing::Api;

/// The maximum number of headers in a request. hyper responds with 431 to more.
const HEADERS_MAX: usize = 100;
/// The maximum size of the request line and headers together, in bytes. It covers the longest key fully
/// percent-encoded, a token of 16 KiB, and the headers that browsers and proxies add.
const HEAD_BYTES_MAX: usize = 32 * 1024;

/// Serves one or more requests with hyper. Returns the connection once it is idle between requests, or `None` if it was
/// closed.
pub(super) async fn serve<S>(io: TimedIo<S>, api: &Api, peer: &Peer) -> Option<TimedIo<S>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    // With its buffers and the start of a body, a request takes about 50 kB before it can be refused. Probes must not wait.
    if !io.inbox.starts_with(b"GET ") {
        api.usage().await_room_for_buffers().await;
    }
    let (activity, target) = (io.activity.clone(), target_of(&io.inbox));
    let (is_scan, is_raw) = (is_scan(target), target.starts_with(raw_path::PREFIX.as_bytes()));
    // This flag is set when the connection is certain to be at a request boundary once the response has been sent.
    let is_between = AtomicBool::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        let (answering, is_plain) = (activity.answer(), is_plain(&request));
        let (activity, is_between) = (&activity, &is_between);
        async move {
            let response = handle(api, request, peer, activity).await;
            is_between.store(is_plain && !response.headers().contains_key(CONNECTION), Relaxed);
            Ok::<_, Infallible>(response.map(|body| ResponseBody::new(body, answering)))
        }
    });
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        // `TimedIo` enforces the real timeouts. This longer one only makes hyper poll the socket again after each
        // response.
        .header_read_timeout(io.patience())
        // Like the fast path, respond to a client that has shut down its sending side (RFC 9112, section 9.6). Key
        // scans and endless streams are the exception. They must be cancelled when the client disconnects, and a
        // half-close looks just like a disconnect.
        .half_close(!is_scan)
        .max_headers(HEADERS_MAX)
        .max_header_size(HEAD_BYTES_MAX)
        .max_buf_size(BUFFER_BYTES)
        // Copying a body behind its headers is faster, unless it is as large as raw values are.
        .writev(is_raw)
        .serve_connection(TokioIo::new(WriteOnce::new(io)), service);
    let ended = poll_fn(|context| match Pin::new(&mut connection).poll(context) {
        Poll::Ready(ended) => Poll::Ready(Some(ended)),
        Poll::Pending if matches!(activity.phase(), Phase::Idle(_)) => {
            usage::end_request();
            if is_between.load(Relaxed) { Poll::Ready(None) } else { Poll::Pending }
        }
        Poll::Pending => Poll::Pending,
    });
    match ended.await {
        None => {
            let parts = connection.into_parts();
            let mut io = parts.io.into_inner().into_inner();
            io.put_back(&parts.read_buf);
            return Some(io);
        }
        Some(Err(error)) => tracing::debug!(%error, "a connection ended early"),
        Some(Ok(())) => {}
    }
    None
}

/// Returns the target of the request that starts with `head`.
fn target_of(head: &[u8]) -> &[u8] {
    head.split(|byte| *byte == b' ').nth(1).unwrap_or_default()
}

/// Returns whether a request for `target` makes the nodes scan their keys, or is an endless stream. Removals do not
/// count, because they go on without their clients.
fn is_scan(target: &[u8]) -> bool {
    let Some(call) = target.strip_prefix(b"/api/cache/") else { return false };
    ["keys", "export", "analytics/", "clear/preview", "invalidate/preview", "warm/", "events"]
        .iter()
        .any(|scan| call.starts_with(scan.as_bytes()))
}

/// Returns whether a request is HTTP/1.1 and has no header that affects framing or the connection, apart from
/// `Content-Length`.
fn is_plain(request: &Request<Incoming>) -> bool {
    let headers = request.headers();
    let affects_framing = [CONNECTION, TRANSFER_ENCODING, UPGRADE].iter().any(|name| headers.contains_key(name));
    request.version() == Version::HTTP_11 && !affects_framing
}

/// Handles one request. Adds `Connection: close` if the body was not fully read, because the start of the next request
/// is then unknown. It also does so if the router is shutting down or needs the connection's slot.
async fn handle(api: &Api, request: Request<Incoming>, peer: &Peer, activity: &Activity) -> Response<Body> {
    let (mut response, is_read) = if request.body().is_end_stream() {
        (api.handle(request.map(Body::new), peer).await, true)
    } else {
        let (head, body) = request.into_parts();
        let (body, read_flag) = TrackedBody::new(body);
        let response = api.handle(Request::from_parts(head, Body::new(body)), peer).await;
        (response, read_flag.is_read())
    };
    if !is_read || api.is_leaving() || activity.is_leaving() {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        tokio::time::sleep(REFUSAL_PAUSE).await;
    }
    response
}
