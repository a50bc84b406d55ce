//! The path from a parsed HTTP request to its endpoint: admission, routing, tracing and error responses.
//!
//! Handlers return `Result<Response, ApiError>`. An error gets its body here, because handlers do not know the request
//! id. Reading order: this file → `admit` → `table` → `routes` → `revocable`, `traced`.

mod admit;
mod revocable;
mod routes;
pub(crate) mod table;
mod traced;

use std::{
    net::IpAddr,
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use axum::{
    body::{Body, HttpBody},
    response::IntoResponse,
};
use futures_util::FutureExt;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header::ORIGIN};
use ringhold_model::RouterId;
use ringhold_rest_admin::openapi::openapi;
use ringhold_rest_core::{
    context::{
        item_request::ItemRequest, origin::Origin, parsed_headers::ParsedHeaders, site::check_host_field,
        state::ApiState,
    },
    definition::ItemEndpoint,
    endpoints::raw,
    error::ApiError,
    parse::raw_path,
    respond::{self, CompletedRequest, RequestId, RequestIds},
};
use ringhold_router_core::{
    Shared,
    cache::{Cache, Permission},
    connections::Peer,
    usage::{self, CommandName, Finished, Usage},
};
use tokio::time::Instant;
use tower::ServiceExt;

use self::{table::hot_endpoint, traced::method_name};

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// The REST state that all workers of a router share.
#[derive(Debug)]
pub struct Common {
    /// The routes, without a worker's state. They are built once, because building the endpoint definitions permanently
    /// grows the calling thread's heap by megabytes.
    routes: axum::Router<Arc<ApiState>>,
}

impl Common {
    /// Builds the OpenAPI document and the routes for the router's settings.
    pub fn new(shared: &Shared) -> Self {
        let limits = &shared.options.limits;
        // Serialising the document cannot fail.
        let document = openapi(limits, shared.admission.is_on).to_json().unwrap_or_default();
        let definitions = table::definitions(limits, document.into());
        let routes = definitions.into_iter().fold(axum::Router::new(), |routes, endpoint| endpoint.route(routes));
        table::prepare();
        Self { routes }
    }
}

/// The REST front end of one router worker.
#[derive(Debug)]
pub struct Api {
    state: Arc<ApiState>,
    routes: axum::Router,
}

impl Api {
    /// Creates the front end for the worker that owns `cache`.
    pub fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>, router: RouterId) -> Self {
        let state = Arc::new(ApiState::new(shared, cache, router));
        let routes = routes::routes(common.routes.clone(), state.clone());
        Self { state, routes }
    }

    /// Returns the router's accounts.
    pub(crate) fn usage(&self) -> &Arc<Usage> {
        &self.state.shared.usage
    }

    /// Returns whether the router is shutting down.
    pub(crate) fn is_leaving(&self) -> bool {
        self.state.shared.is_leaving()
    }

    /// Handles one request that hyper has parsed. Errors and panics become error responses.
    pub(crate) async fn handle(&self, request: Request<Body>, peer: &Peer) -> Response<Body> {
        // hyper asks for a response only after it has written the previous one.
        usage::end_request();
        let start = Instant::now();
        let endpoint = hot_endpoint(request.method(), request.uri().path());
        if let Some(endpoint) =
            endpoint.filter(|_| !request.headers().contains_key(ORIGIN) && check_host_field(&request).is_ok())
        {
            let (head, mut body) = request.into_parts();
            let (method, uri, headers) = (&head.method, &head.uri, &head.headers);
            let parsed = &ParsedHeaders::new(&self.state, method, uri.authority(), headers);
            let request =
                ItemRequest { method, path: uri.path(), query: uri.query(), headers, parsed, body: &mut body, start };
            return self.handle_item(endpoint, request, peer).await.into_response();
        }
        match self.span(request.method(), request.uri().path(), request.headers()) {
            None => self.handle_untraced(request, peer, start).await,
            // Boxed, so that the traced future does not enlarge the future of untraced requests.
            Some(span) => {
                Box::pin(self.in_span(span, self.handle_untraced(request, peer, start), Response::status)).await
            }
        }
    }

    async fn handle_untraced(&self, request: Request<Body>, peer: &Peer, start: Instant) -> Response<Body> {
        let id = self.state.ids.choose(RequestIds::given(request.headers()));
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let command = self.begin_request(&method, uri.path());
        let mut response = respond::finish(catch_panic(pin!(self.route(request, peer, &id))).await, &id);
        if uri.path().starts_with(raw_path::PREFIX) {
            raw::confine(response.headers_mut());
        }
        let (duration, sent) = (start.elapsed(), response.body().size_hint().lower());
        if raw::is_miss(&response) {
            self.book_request(command, (start, duration), StatusCode::OK, sent);
            self.state.record_miss(&method, uri.path(), duration, &id);
        } else {
            self.book_request(command, (start, duration), response.status(), sent);
            self.state.record_request(&method, uri.path(), response.status(), duration, &id);
        }
        response
    }

    async fn route(&self, mut request: Request<Body>, peer: &Peer, id: &RequestId) -> Result<Response<Body>, ApiError> {
        let peer = Peer { address: self.client_address(peer, request.headers()), activity: peer.activity.clone() };
        check_host_field(&request)?;
        request.extensions_mut().insert(Origin { peer, id: id.clone() });
        match self.routes.clone().oneshot(request).await {
            Ok(response) => Ok(response),
            Err(never) => match never {},
        }
    }

    /// Parses the headers of a request that arrived on the fast path.
    pub(crate) fn parse_headers(&self, method: &Method, headers: &HeaderMap) -> ParsedHeaders {
        ParsedHeaders::new(&self.state, method, None, headers)
    }

    /// Handles a request to one of the busiest item endpoints, bypassing axum. The request must have exactly one valid
    /// `Host` header and no `Origin`.
    pub(crate) async fn handle_item(
        &self,
        endpoint: (ItemEndpoint, Permission),
        request: ItemRequest<'_>,
        peer: &Peer,
    ) -> CompletedRequest {
        match self.span(request.method, request.path, request.headers) {
            None => self.handle_item_untraced(endpoint, request, peer).await,
            Some(span) => {
                Box::pin(self.in_span(
                    span,
                    self.handle_item_untraced(endpoint, request, peer),
                    CompletedRequest::status,
                ))
                .await
            }
        }
    }

    async fn handle_item_untraced(
        &self,
        (endpoint, permission): (ItemEndpoint, Permission),
        request: ItemRequest<'_>,
        peer: &Peer,
    ) -> CompletedRequest {
        let ItemRequest { method, path, parsed, start, .. } = request;
        let command = self.begin_request(method, path);
        let handler = pin!(async {
            let client = (peer, self.client_address(peer, request.headers));
            let (caller, limit_status) = admit::check(&self.state, (method, permission), parsed, client, true).await?;
            Ok((endpoint.handle(&self.state, &caller, request).await, limit_status))
        });
        let (result, limit_status) = catch_panic(handler).await.unwrap_or_else(|error| (Err(error), None));
        let completed = CompletedRequest {
            result,
            limit_status,
            id: self.state.ids.choose(parsed.id.as_ref()),
            at: Instant::now(),
        };
        let duration = completed.at - start;
        self.book_request(command, (start, duration), completed.status(), completed.body_bytes());
        self.state.record_request(method, path, completed.status(), duration, &completed.id);
        completed
    }

    /// Returns the address of a request's client, and tells the connection's meter if a trusted proxy has stated it.
    #[inline]
    fn client_address(&self, peer: &Peer, headers: &HeaderMap) -> IpAddr {
        let proxies = &self.state.shared.proxies;
        if proxies.is_empty() {
            return peer.address;
        }
        let forwarded =
            proxies.client(peer.address, headers.get_all(X_FORWARDED_FOR).iter().map(HeaderValue::as_bytes));
        usage::note_forwarded(forwarded);
        forwarded.map_or(peer.address, |client| client.ip())
    }

    /// Tells the connection's meter which route the current request is for.
    fn begin_request(&self, method: &Method, path: &str) -> CommandName {
        let command = CommandName {
            method: method_name(method),
            name: self.state.shared.metrics.route_of(path).unwrap_or("other"),
        };
        usage::begin_http_request(command);
        command
    }

    /// Books a request whose response has a body of `sent` bytes in the accounts and the slow log.
    fn book_request(
        &self,
        command: CommandName,
        (start, duration): (Instant, Duration),
        status: StatusCode,
        sent: u64,
    ) {
        let is_failed = status.as_u16() >= 400;
        usage::finish_http_request(Finished { command, start, duration, received: 0, sent, is_failed });
    }

    /// Waits for the transactions that have outlived their requests, so that stopping the worker does not cut off a
    /// commit.
    pub async fn finish_transactions(&self) {
        self.state.transactions.finish().await;
    }

    /// Periodically reports to the cluster which API keys were used. Runs until it is dropped.
    pub async fn note_uses(&self) {
        self.state.cache.note_uses().await;
    }
}

/// Awaits a handler and turns a panic into an error. The future is pinned by the caller, because moving it is
/// expensive.
async fn catch_panic<A>(handler: Pin<&mut impl Future<Output = Result<A, ApiError>>>) -> Result<A, ApiError> {
    let result = AssertUnwindSafe(handler).catch_unwind().await;
    result.unwrap_or_else(|_| Err(ApiError::Internal("The router failed on this request; please report it".into())))
}
