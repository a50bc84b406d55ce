//! The REST API, a translator: what each call does, in terms of `rest` (bytes and types) and `cache` (operations and nodes).
//!
//! Each call is defined once, beside its handler; [`calls`] lists them. Handlers answer `Result<Response, ApiError>`; the error becomes a body in one place,
//! [`respond`], because only there the request's id is known.

mod access;
mod admit;
mod analytics;
mod asked;
mod atomic;
mod audit;
mod batches;
mod behind;
pub(crate) mod call;
pub(crate) mod calls;
mod claims;
mod clear;
mod cluster;
mod config;
mod core;
mod credential;
mod export;
pub(crate) mod failure;
mod health;
mod import;
mod imported;
mod items;
mod keep;
mod keys;
mod locate;
mod namespaces;
mod origin;
mod pages;
mod points;
mod preview;
mod respond;
mod revocable;
mod routes;
mod said;
mod site;
mod stats;
mod traced;
mod warm;
mod warm_from;
mod whoami;

use std::{
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    sync::Arc,
};

use axum::{body::Body, response::IntoResponse};
use futures_util::FutureExt;
use http::{HeaderMap, Method, Request, Response, header::ORIGIN};
use ringhold_model::RouterId;
use tokio::time::Instant;
use tower::ServiceExt;

pub(crate) use self::{
    asked::{Asked, ItemCall},
    calls::frequent_call,
    core::{Core, Shared},
    respond::Finished,
    said::Said,
};
use self::{origin::Origin, site::check_host_field};
use crate::{
    cache::{Cache, Need},
    connections::Peer,
    http::{RequestIds, RequestTag},
    rest::ApiError,
};

/// The API of one worker.
#[derive(Debug)]
pub(crate) struct Api {
    core: Arc<Core>,
    routes: axum::Router,
}

impl Api {
    /// The API of the worker that has `cache`.
    pub(crate) fn new(shared: Arc<Shared>, cache: Cache, router: RouterId) -> Self {
        let core = Arc::new(Core::new(shared, cache, router));
        let routes = routes::routes(core.clone());
        Self { core, routes }
    }

    /// Whether the router was told to stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.core.shared.is_leaving()
    }

    /// Answers one request from `peer`, whatever happens.
    pub(crate) async fn handle(&self, request: Request<Body>, peer: &Peer) -> Response<Body> {
        let start = Instant::now();
        let call = frequent_call(request.method(), request.uri().path());
        if let Some(call) =
            call.filter(|_| !request.headers().contains_key(ORIGIN) && check_host_field(&request).is_ok())
        {
            let (head, mut body) = request.into_parts();
            let (method, uri, headers) = (&head.method, &head.uri, &head.headers);
            let said = &Said::new(&self.core, method, uri.authority(), headers);
            let asked = Asked { method, path: uri.path(), query: uri.query(), headers, said, body: &mut body, start };
            return self.answer(call, asked, peer).await.into_response();
        }
        match self.span(request.method(), request.uri().path(), request.headers()) {
            None => self.handle_plain(request, peer, start).await,
            // Apart, so that requests without a span do not pay for what only these hold.
            Some(span) => {
                Box::pin(self.answer_for(span, self.handle_plain(request, peer, start), Response::status)).await
            }
        }
    }

    async fn handle_plain(&self, request: Request<Body>, peer: &Peer, start: Instant) -> Response<Body> {
        let id = self.core.ids.choose(RequestIds::given(request.headers()));
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let response = respond::finish(caught(pin!(self.route(request, peer, &id))).await, &id);
        self.core.shared.note(&method, uri.path(), response.status(), start.elapsed(), &id);
        response
    }

    async fn route(
        &self,
        mut request: Request<Body>,
        peer: &Peer,
        id: &RequestTag,
    ) -> Result<Response<Body>, ApiError> {
        check_host_field(&request)?;
        request.extensions_mut().insert(Origin { peer: peer.clone(), tag: id.clone() });
        match self.routes.clone().oneshot(request).await {
            Ok(response) => Ok(response),
            Err(never) => match never {},
        }
    }

    /// What the headers of a call about items say.
    pub(crate) fn said(&self, method: &Method, headers: &HeaderMap) -> Said {
        Said::new(&self.core, method, None, headers)
    }

    /// Answers a frequent call about items, however it was read. It says exactly once whom it calls, and has no `Origin`.
    pub(crate) async fn answer(&self, call: (ItemCall, Need), asked: Asked<'_>, peer: &Peer) -> Finished {
        match self.span(asked.method, asked.path, asked.headers) {
            None => self.answer_plain(call, asked, peer).await,
            Some(span) => Box::pin(self.answer_for(span, self.answer_plain(call, asked, peer), Finished::status)).await,
        }
    }

    async fn answer_plain(&self, (call, need): (ItemCall, Need), asked: Asked<'_>, peer: &Peer) -> Finished {
        let Asked { method, path, said, start, .. } = asked;
        let answering = pin!(async {
            let (caller, standing) = self.core.admit(need, said, peer).await?;
            Ok((call.answer(&self.core, &caller, asked).await, standing))
        });
        let (reply, standing) = caught(answering).await.unwrap_or_else(|error| (Err(error), None));
        let finished = Finished { reply, standing, id: self.core.ids.choose(said.id.as_ref()), at: Instant::now() };
        self.core.shared.note(method, path, finished.status(), finished.at - start, &finished.id);
        finished
    }

    /// Tells the cluster which keys were used, for as long as it is polled.
    pub(crate) async fn note_uses(&self) {
        self.core.cache.note_uses().await;
    }
}

/// What a handler says, also when it panics. It stays in its place: copying it would cost more than all else that is done here.
async fn caught<A>(answering: Pin<&mut impl Future<Output = Result<A, ApiError>>>) -> Result<A, ApiError> {
    let answer = AssertUnwindSafe(answering).catch_unwind().await;
    answer.unwrap_or_else(|_| Err(ApiError::Internal("The router failed on this request; please report it".into())))
}
