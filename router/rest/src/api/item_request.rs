//! Dispatches a request for items to its handler, whether the fast path or hyper parsed it.

use std::sync::Arc;

use axum::body::Body;
use http::{HeaderMap, Method, Request};
use ringhold_router_core::cache::Caller;
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{origin::settled, parsed_headers::ParsedHeaders, respond::Reply, state::ApiState};
use crate::{
    endpoints::{atomic, batch, delete, get, set},
    http::RequestBody,
    rest::{ApiError, names::Names},
};

/// An endpoint for single items or batches. These endpoints parse their requests by hand, for speed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ItemCall {
    /// Reads an item.
    Get,
    /// Stores an item.
    Set,
    /// Reads a batch of items.
    GetBatch,
    /// Stores a batch of items.
    SetBatch,
    /// Deletes an item.
    Delete,
    /// Deletes a batch of items.
    DeleteBatch,
    /// Increments an integer.
    Incr,
    /// Stores an item and returns the previous one.
    Getset,
    /// Sets an item's TTL.
    Touch,
}

/// A request to one of the item endpoints.
pub(crate) struct ItemRequest<'r> {
    /// The HTTP method.
    pub(crate) method: &'r Method,
    /// The path, still percent-encoded.
    pub(crate) path: &'r str,
    /// The query string, still percent-encoded.
    pub(crate) query: Option<&'r str>,
    /// All headers.
    pub(crate) headers: &'r HeaderMap,
    /// The parsed headers.
    pub(crate) parsed: &'r ParsedHeaders,
    /// The body, which may still be arriving.
    pub(crate) body: &'r mut RequestBody<'r>,
    /// The time at which the request line and headers had arrived.
    pub(crate) start: Instant,
}

impl ItemRequest<'_> {
    /// Returns the request's deadline, counted from the arrival of its headers.
    pub(crate) fn deadline(&self, api: &ApiState) -> Deadline {
        Deadline::since(self.start, api.options().request_timeout)
    }

    /// Rejects a body on an endpoint that accepts none, because ignoring a filter or condition in that body could
    /// delete too much.
    pub(crate) async fn check_no_body(&mut self, api: &ApiState, names: &Names<'_>) -> Result<(), ApiError> {
        names.check_no_body(api.unwanted_body(self.body).await?.as_deref())
    }
}

impl ItemCall {
    /// Returns whether this is one of the endpoints that carry most of the traffic. Requests to them that have no
    /// `Origin` header bypass axum, and so get no CORS headers.
    pub(super) const fn is_frequent(self) -> bool {
        matches!(self, Self::Get | Self::Set | Self::GetBatch | Self::SetBatch)
    }

    /// Runs the endpoint's handler for an admitted request.
    pub(crate) async fn answer(
        self,
        api: &ApiState,
        caller: &Caller,
        request: ItemRequest<'_>,
    ) -> Result<Reply, ApiError> {
        match self {
            Self::Get => get::get(api, caller, request).await,
            Self::Set => set::set(api, caller, request).await,
            Self::GetBatch => batch::get_batch(api, caller, request).await,
            Self::SetBatch => batch::set_batch(api, caller, request).await,
            Self::Delete => delete::delete(api, caller, request).await,
            Self::DeleteBatch => batch::delete_batch(api, caller, request).await,
            Self::Incr => atomic::incr(api, caller, request).await,
            Self::Getset => atomic::getset(api, caller, request).await,
            Self::Touch => atomic::touch(api, caller, request).await,
        }
    }

    /// Runs the endpoint's handler for a request that axum has routed.
    pub(super) async fn answer_routed(self, api: Arc<ApiState>, request: Request<Body>) -> Result<Reply, ApiError> {
        let start = Instant::now();
        let (head, mut body) = request.into_parts();
        let (path, query) = (head.uri.path(), head.uri.query());
        let (method, headers) = (&head.method, &head.headers);
        let parsed = &ParsedHeaders::new(&api, method, head.uri.authority(), headers);
        let request = ItemRequest { method, path, query, headers, parsed, body: &mut body, start };
        self.answer(&api, settled(&head.extensions)?, request).await
    }
}
