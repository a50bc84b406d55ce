//! The state that handlers work with, and the steps that most of them share.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderMap, Method, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};
use parking_lot::Mutex;
use ringhold_model::{
    NamespaceId, NodeId, RouterId,
    cluster::{Command, Reply},
    config::Backend,
};
use ringhold_router_core::{
    Options, Shared,
    cache::{Cache, Coverage, Failure},
};
use ringhold_rpc::Deadline;
use tokio::sync::Semaphore;

use super::{calls, failure::NOBODY};
use crate::{
    endpoints::{cluster::report::Paces, import::budget::LargeItemBudget, transaction::RunningTransactions},
    http::{RequestBody, RequestIds, RequestTag, read_body},
    rest::{self, ApiError, CallKind},
};

/// The maximum number of concurrent key listings with a large offset. Each may buffer 100,000 keys per node.
const DEEP_PAGES_MAX: usize = 4;
/// The maximum number of bytes that are read from a body sent to an endpoint that accepts none.
const UNWANTED_BYTES_MAX: usize = 16 * 1024;

/// The REST state that all workers of a router share.
#[derive(Debug)]
pub struct Common {
    /// Limits the concurrent key listings with a large offset, for which every node returns many keys.
    pub(crate) deep_pages: Semaphore,
    /// The memory that imports may use for large items.
    pub(crate) large_items: LargeItemBudget,
    /// The body of `/openapi.json`.
    pub(crate) document: Bytes,
    /// The routes, without a worker's state. They are built once, because building their definitions leaves megabytes in a thread's heap.
    pub(super) routes: axum::Router<Arc<ApiState>>,
    /// The measured rates of replica fills. Cluster status requests update them, and never hold the lock across an
    /// `.await`.
    paces: Mutex<Paces>,
}

impl Common {
    /// Builds the OpenAPI document and the routes for the router's settings.
    pub fn new(shared: &Shared) -> Self {
        let limits = &shared.options.limits;
        let routes = calls::calls(limits).into_iter().fold(axum::Router::new(), |routes, call| call.route(routes));
        let document = calls::openapi(limits, shared.admission.is_on);
        Self {
            deep_pages: Semaphore::new(DEEP_PAGES_MAX),
            large_items: LargeItemBudget::default(),
            // Serialising the document cannot fail.
            document: document.to_json().unwrap_or_default().into(),
            routes,
            paces: Mutex::default(),
        }
    }
}

/// The state of one worker, which every handler receives.
pub(crate) struct ApiState {
    pub(crate) shared: Arc<Shared>,
    pub(crate) common: Arc<Common>,
    pub(crate) cache: Cache,
    pub(crate) ids: RequestIds,
    pub(crate) transactions: RunningTransactions,
}

impl fmt::Debug for ApiState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiState").finish_non_exhaustive()
    }
}

impl ApiState {
    pub(crate) fn new(shared: Arc<Shared>, cache: Cache, common: Arc<Common>, router: RouterId) -> Self {
        Self { shared, common, cache, ids: RequestIds::new(router.0), transactions: RunningTransactions::new() }
    }

    /// Returns the cluster's fill rate in bytes per second, given the total bytes that each node has `sent`. Returns
    /// `None` until two samples exist.
    pub(crate) fn pace(&self, sent: &[(NodeId, u64)]) -> Option<u64> {
        let now_ms = self.shared.uptime().as_millis() as u64;
        self.common.paces.lock().note(now_ms, sent)
    }

    /// Records a completed request in the metrics and the access log.
    pub(crate) fn note(&self, method: &Method, path: &str, status: StatusCode, duration: Duration, tag: &RequestTag) {
        let Shared { metrics, options, access, .. } = &*self.shared;
        metrics.record(path, status.as_u16(), options.tracking.then_some(duration));
        if let Some(access) = access {
            access.note(method.as_str(), path, status.as_u16(), duration, tag.as_str());
        }
    }

    pub(crate) fn options(&self) -> &Options {
        &self.shared.options
    }

    /// Returns complete coverage, for a response that needed no node.
    pub(crate) fn whole(&self) -> Coverage {
        self.cache.whole()
    }

    /// Returns the deadline of a request that starts now.
    pub(crate) fn deadline(&self) -> Deadline {
        Deadline::after(self.options().request_timeout)
    }

    /// Reads a JSON body. Another content type is rejected unless the body is empty, because some clients label an
    /// empty body as a form.
    pub(crate) async fn json_body(&self, headers: &HeaderMap, body: &mut RequestBody<'_>) -> Result<Bytes, ApiError> {
        self.declared_body(&Declared::of(headers), body).await
    }

    /// Reads a JSON body like [`Self::json_body`], with content headers that were already parsed.
    pub(crate) async fn declared_body(
        &self,
        declared: &Declared,
        body: &mut RequestBody<'_>,
    ) -> Result<Bytes, ApiError> {
        let options = self.options();
        if let Err(error) = &declared.json {
            return read_body(body, 0, &options.patience).await.map_err(|_| error.clone());
        }
        declared.coding.clone()?;
        read_body(body, options.limits.body_bytes, &options.patience).await
    }

    /// Reads a body that was sent to an endpoint that accepts none. Returns `None` if it is too long to inspect.
    pub(super) async fn unwanted_body(&self, body: &mut RequestBody<'_>) -> Result<Option<Bytes>, ApiError> {
        match read_body(body, UNWANTED_BYTES_MAX, &self.options().patience).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(ApiError::TooLarge(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the given backend or the cluster's default one, waiting for the router's first view if necessary.
    pub(crate) async fn backend(
        &self,
        given: Option<Backend>,
        deadline: Deadline,
        kind: CallKind,
    ) -> Result<Backend, ApiError> {
        if given.is_none() {
            self.await_view(deadline, kind).await?;
        }
        Ok(self.backend_now(given))
    }

    /// Returns the given backend or the default one. The router must already have a view.
    pub(crate) fn backend_now(&self, given: Option<Backend>) -> Backend {
        given.unwrap_or_else(|| self.shared.view.load().default_backend())
    }

    /// Looks up the request's namespace without creating it. Returns `None` if it does not exist, which readers treat
    /// as empty.
    pub(crate) async fn namespace(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
        kind: CallKind,
    ) -> Result<Option<NamespaceId>, ApiError> {
        self.to_api_error(self.cache.find_namespace(namespace_name(headers)?, deadline).await, kind)
    }

    /// Looks up the request's namespace, and creates it if necessary.
    pub(crate) async fn namespace_for_write(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
    ) -> Result<NamespaceId, ApiError> {
        self.to_api_error(self.cache.make_namespace(namespace_name(headers)?, deadline).await, CallKind::Write)
    }

    /// Waits until the router's view is as recent as that of every serving node, so that anything missing from it
    /// really does not exist.
    pub(crate) async fn catch_up(&self, kind: CallKind, deadline: Deadline) -> Result<(), ApiError> {
        self.to_api_error(self.cache.catch_up(deadline).await, kind)
    }

    /// Proposes a command through Raft. Returns its log index and the state machine's response.
    pub(crate) async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), ApiError> {
        self.to_api_error(self.cache.propose(command, deadline).await, CallKind::Write)
    }

    /// Waits until the router has its first view of the cluster.
    pub(crate) async fn await_view(&self, deadline: Deadline, kind: CallKind) -> Result<(), ApiError> {
        self.to_api_error(self.cache.await_view(deadline).await, kind)
    }

    /// Converts a failure of the cache layer into the error for the client.
    pub(crate) fn to_api_error<T>(&self, result: Result<T, Failure>, kind: CallKind) -> Result<T, ApiError> {
        result.map_err(|failure| self.error(&failure, kind))
    }
}

/// Returns `coverage`, or a 503 error if no node responded at all.
pub(crate) fn contributed(coverage: Coverage) -> Result<Coverage, ApiError> {
    if coverage.nodes_done() == 0 { Err(ApiError::unavailable(NOBODY, CallKind::Read)) } else { Ok(coverage) }
}

/// The results of checking a request's `Content-Type` and `Content-Encoding`.
pub(crate) struct Declared {
    json: Result<(), ApiError>,
    coding: Result<(), ApiError>,
}

impl Declared {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let json = rest::check_content_type(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes));
        Self { json, coding: check_coding(headers) }
    }
}

/// Rejects a compressed body, because its decompressed size cannot be checked in advance.
pub(crate) fn check_coding(headers: &HeaderMap) -> Result<(), ApiError> {
    let is_plain =
        headers.get_all(CONTENT_ENCODING).iter().all(|coding| coding.as_bytes().eq_ignore_ascii_case(b"identity"));
    let refusal =
        || ApiError::NotJson("Compressed bodies are not accepted; send the JSON without Content-Encoding".into());
    is_plain.then_some(()).ok_or_else(refusal)
}

/// Returns the namespace name from `X-Cache-Namespace`, or `default` if the header is missing.
pub(crate) fn namespace_name(headers: &HeaderMap) -> Result<&str, ApiError> {
    rest::namespace::from_header(headers.get_all("x-cache-namespace").iter().map(http::HeaderValue::as_bytes))
}

/// Converts the cache layer's coverage into the counts that responses show.
pub(crate) fn shown(coverage: &Coverage) -> rest::Coverage {
    rest::Coverage {
        nodes: coverage.nodes_done() as u32,
        nodes_total: coverage.nodes_total as u32,
        ranges: coverage.ranges_done as u32,
        ranges_total: coverage.ranges_total as u32,
    }
}
