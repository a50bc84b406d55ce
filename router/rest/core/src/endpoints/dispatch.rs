//! Dispatches a request for items to its handler, whether the fast path or hyper parsed it.

use std::sync::Arc;

use axum::{body::Body, response::IntoResponse};
use futures_util::future::BoxFuture;
use http::{Method, Request};
use ringhold_router_core::cache::{Caller, Permission};
use tokio::time::Instant;

use super::{atomic, batch, delete, get, set};
use crate::{
    context::{item_request::ItemRequest, origin::admitted_caller, parsed_headers::ParsedHeaders, state::ApiState},
    definition::{EndpointBuilder, ItemEndpoint, Raw, ResponseFuture, Validator},
    error::ApiError,
    respond::ItemResponse,
};

impl ItemEndpoint {
    /// Runs the endpoint's handler for an admitted request.
    ///
    /// The handler's state takes several kilobytes. On the heap it is not copied by each caller, and a request reuses memory
    /// that is in the CPU cache, however many connections there are.
    pub fn handle<'f, 'r: 'f>(
        self,
        api: &'f ApiState,
        caller: &'f Caller,
        request: ItemRequest<'r>,
    ) -> BoxFuture<'f, Result<ItemResponse, ApiError>> {
        match self {
            Self::Get => Box::pin(get::get(api, caller, request)),
            Self::Set => Box::pin(set::set(api, caller, request)),
            Self::GetBatch => Box::pin(batch::get_batch(api, caller, request)),
            Self::SetBatch => Box::pin(batch::set_batch(api, caller, request)),
            Self::Delete => Box::pin(delete::delete(api, caller, request)),
            Self::DeleteBatch => Box::pin(batch::delete_batch(api, caller, request)),
            Self::Incr => Box::pin(atomic::incr(api, caller, request)),
            Self::Getset => Box::pin(atomic::getset(api, caller, request)),
            Self::Touch => Box::pin(atomic::touch(api, caller, request)),
        }
    }

    /// Runs the endpoint's handler for a request that axum has routed.
    async fn handle_routed(self, api: Arc<ApiState>, request: Request<Body>) -> Result<ItemResponse, ApiError> {
        let start = Instant::now();
        let (head, mut body) = request.into_parts();
        let (path, query) = (head.uri.path(), head.uri.query());
        let (method, headers) = (&head.method, &head.headers);
        let parsed = &ParsedHeaders::new(&api, method, head.uri.authority(), headers);
        let request = ItemRequest { method, path, query, headers, parsed, body: &mut body, start };
        self.handle(&api, admitted_caller(&head.extensions)?, request).await
    }
}

/// Starts the definition of an item endpoint.
pub(super) fn define(
    method: Method,
    path: &'static str,
    permission: Permission,
    endpoint: ItemEndpoint,
) -> EndpointBuilder<ItemResponse, Raw> {
    let run = move |api: Arc<ApiState>, request: Request<Body>, _: Arc<Validator>| -> ResponseFuture {
        Box::pin(async move { endpoint.handle_routed(api, request).await.map(IntoResponse::into_response) })
    };
    EndpointBuilder::item_endpoint(method, path, permission, endpoint, Arc::new(run))
}
