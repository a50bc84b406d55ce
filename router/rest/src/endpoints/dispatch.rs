//! Dispatches a request for items to its handler, whether the fast path or hyper parsed it.

use std::sync::Arc;

use axum::{body::Body, response::IntoResponse};
use http::{Method, Request};
use ringhold_router_core::cache::{Caller, Permission};
use tokio::time::Instant;

use super::{atomic, batch, delete, get, set};
use crate::{
    context::{item_request::ItemRequest, origin::settled, parsed_headers::ParsedHeaders, state::ApiState},
    definition::{Answered, Draft, ItemCall, Raw, Takes},
    error::ApiError,
    respond::Reply,
};

impl ItemCall {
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
    async fn answer_routed(self, api: Arc<ApiState>, request: Request<Body>) -> Result<Reply, ApiError> {
        let start = Instant::now();
        let (head, mut body) = request.into_parts();
        let (path, query) = (head.uri.path(), head.uri.query());
        let (method, headers) = (&head.method, &head.headers);
        let parsed = &ParsedHeaders::new(&api, method, head.uri.authority(), headers);
        let request = ItemRequest { method, path, query, headers, parsed, body: &mut body, start };
        self.answer(&api, settled(&head.extensions)?, request).await
    }
}

/// Starts the definition of an item endpoint.
pub(super) fn define(method: Method, path: &'static str, need: Permission, call: ItemCall) -> Draft<Reply, Raw> {
    let run = move |api: Arc<ApiState>, request: Request<Body>, _: Arc<Takes>| -> Answered {
        Box::pin(async move { call.answer_routed(api, request).await.map(IntoResponse::into_response) })
    };
    Draft::of_items(method, path, need, call, Arc::new(run))
}
