//! The state that handlers work with, and the steps that most of them share.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderMap, Method, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};
use ringhold_model::{
    NamespaceId, RouterId,
    cluster::{Command, Reply},
    config::Backend,
};
use ringhold_router_core::{
    Options, Shared,
    cache::{Cache, Coverage, Failure, Removed},
    routers::Routers,
};
use ringhold_rpc::Deadline;

use super::logged_path::noted_path;
use super::{
    body::{RequestBody, read_body},
    failure::NO_NODE_RESPONDED,
    transactions::RunningTransactions,
};
use crate::{
    coverage,
    error::{ApiError, CallKind},
    parse,
    respond::{RequestId, RequestIds},
};

/// The maximum number of bytes that are read from a body sent to an endpoint that accepts none.
const UNWANTED_BYTES_MAX: usize = 16 * 1024;

/// The state of one worker, which every handler receives.
pub struct ApiState {
    /// The state that all workers and both front ends share.
    pub shared: Arc<Shared>,
    /// The worker's access to the nodes.
    pub cache: Cache,
    /// The generator of request ids.
    pub ids: RequestIds,
    /// The worker's running transactions.
    pub transactions: RunningTransactions,
}

impl fmt::Debug for ApiState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiState").finish_non_exhaustive()
    }
}

impl ApiState {
    /// Creates the state of one worker. `router` is the prefix of its request ids.
    pub fn new(shared: Arc<Shared>, cache: Cache, router: RouterId) -> Self {
        Self { shared, cache, ids: RequestIds::new(router.0), transactions: RunningTransactions::new() }
    }

    /// Records a completed request in the metrics and the access log.
    pub fn record_request(&self, method: &Method, path: &str, status: StatusCode, duration: Duration, id: &RequestId) {
        let Shared { metrics, options, access, .. } = &*self.shared;
        metrics.record(path, status.as_u16(), options.tracking.then_some(duration));
        if let Some(access) = access.as_ref().filter(|access| access.includes(status.as_u16() >= 400, duration)) {
            access.note(method.as_str(), noted_path(path), status.as_u16(), duration, id.as_str());
        }
    }

    /// Records a missed read of the raw route. Its status is 404, but it has not failed.
    pub fn record_miss(&self, method: &Method, path: &str, duration: Duration, id: &RequestId) {
        let Shared { metrics, options, access, .. } = &*self.shared;
        let status = StatusCode::NOT_FOUND.as_u16();
        metrics.record(path, status, options.tracking.then_some(duration));
        if let Some(access) = access.as_ref().filter(|access| access.includes(false, duration)) {
            access.note(method.as_str(), noted_path(path), status, duration, id.as_str());
        }
    }

    /// Returns all routers of the cluster.
    pub fn routers(&self) -> Routers<'_> {
        Routers { shared: &self.shared, cache: &self.cache }
    }

    /// Returns the router's settings.
    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// Returns complete coverage, for a response that needed no node.
    pub fn full_coverage(&self) -> Coverage {
        self.cache.whole()
    }

    /// Returns the deadline of a request that starts now.
    pub fn deadline(&self) -> Deadline {
        Deadline::after(self.options().request_timeout)
    }

    /// Reads a JSON body. Another content type is rejected unless the body is empty, because some clients label an
    /// empty body as a form.
    pub(crate) async fn json_body(&self, headers: &HeaderMap, body: &mut RequestBody<'_>) -> Result<Bytes, ApiError> {
        self.checked_json_body(&ContentChecks::of(headers), body).await
    }

    /// Reads a JSON body like [`Self::json_body`], with content headers that were already parsed.
    pub(crate) async fn checked_json_body(
        &self,
        declared: &ContentChecks,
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
    pub(crate) async fn unwanted_body(&self, body: &mut RequestBody<'_>) -> Result<Option<Bytes>, ApiError> {
        match read_body(body, UNWANTED_BYTES_MAX, &self.options().patience).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(ApiError::TooLarge(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads the body of a read, to search it for misplaced options. A long or broken one counts as empty.
    pub(crate) async fn ignored_body(&self, body: &mut RequestBody<'_>) -> Bytes {
        self.unwanted_body(body).await.ok().flatten().unwrap_or_default()
    }

    /// Returns the given backend or the cluster's default one, waiting for the router's first view if necessary.
    pub async fn backend(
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
    pub fn backend_now(&self, given: Option<Backend>) -> Backend {
        given.unwrap_or_else(|| self.shared.view.load().default_backend())
    }

    /// Returns a validation error at `loc` unless every node has `backend` configured.
    pub async fn check_configured(&self, backend: Backend, loc: &[&str], deadline: Deadline) -> Result<(), ApiError> {
        match self.to_api_error(self.cache.lacks(backend, deadline).await, CallKind::Write)? {
            None => Ok(()),
            Some(node) => Err(ApiError::invalid(parse::unconfigured(backend, node, loc))),
        }
    }

    /// Looks up the request's namespace without creating it. Returns `None` if it does not exist, which readers treat
    /// as empty.
    pub async fn namespace(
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
    pub async fn catch_up(&self, kind: CallKind, deadline: Deadline) -> Result<(), ApiError> {
        self.to_api_error(self.cache.catch_up(deadline).await, kind)
    }

    /// Proposes a command through Raft. Returns its log index and the state machine's response.
    pub async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), ApiError> {
        self.to_api_error(self.cache.propose(command, deadline).await, CallKind::Write)
    }

    /// Waits until the router has its first view of the cluster.
    pub async fn await_view(&self, deadline: Deadline, kind: CallKind) -> Result<(), ApiError> {
        self.to_api_error(self.cache.await_view(deadline).await, kind)
    }

    /// Waits until the router has a view, and a new cluster is open to clients.
    pub async fn await_open(&self, deadline: Deadline, kind: CallKind) -> Result<(), ApiError> {
        self.to_api_error(self.cache.await_open(deadline).await, kind)
    }

    /// Converts a failure of the cache layer into the error for the client.
    pub fn to_api_error<T>(&self, result: Result<T, Failure>, kind: CallKind) -> Result<T, ApiError> {
        result.map_err(|failure| self.error(&failure, kind))
    }
}

/// Returns `coverage`, or a 503 error if no node responded at all.
pub fn require_any_node(coverage: Coverage) -> Result<Coverage, ApiError> {
    if coverage.nodes_done() == 0 {
        Err(ApiError::unavailable(NO_NODE_RESPONDED, CallKind::Read))
    } else {
        Ok(coverage)
    }
}

/// Returns the coverage of a bulk deletion, or a 503 `incomplete` error unless every range has confirmed it.
pub fn require_complete(removed: &Removed) -> Result<coverage::Coverage, ApiError> {
    let (coverage, deleted_count) = (coverage_counts(&removed.coverage), removed.count);
    if removed.is_done && coverage.is_complete() {
        return Ok(coverage);
    }
    let detail = format!(
        "Some ranges could not be reached; {deleted_count} items were removed so far. It is safe to repeat the call"
    );
    Err(ApiError::Incomplete { detail, deleted_count, coverage })
}

/// The results of checking a request's `Content-Type` and `Content-Encoding`.
pub(crate) struct ContentChecks {
    json: Result<(), ApiError>,
    coding: Result<(), ApiError>,
}

impl ContentChecks {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let json = parse::check_content_type(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes));
        Self { json, coding: check_coding(headers) }
    }
}

/// Rejects a compressed body, because its decompressed size cannot be checked in advance.
pub(crate) fn check_coding(headers: &HeaderMap) -> Result<(), ApiError> {
    let is_plain =
        headers.get_all(CONTENT_ENCODING).iter().all(|coding| coding.as_bytes().eq_ignore_ascii_case(b"identity"));
    let refusal =
        || ApiError::NotJson("Compressed bodies are not accepted; send the body without Content-Encoding".into());
    is_plain.then_some(()).ok_or_else(refusal)
}

/// Returns the namespace name from `X-Cache-Namespace`, or `default` if the header is missing.
pub fn namespace_name(headers: &HeaderMap) -> Result<&str, ApiError> {
    parse::namespace::from_header(headers.get_all("x-cache-namespace").iter().map(http::HeaderValue::as_bytes))
}

/// Converts the cache layer's coverage into the counts that responses show.
pub fn coverage_counts(coverage: &Coverage) -> coverage::Coverage {
    coverage::Coverage {
        nodes: coverage.nodes_done() as u32,
        nodes_total: coverage.nodes_total as u32,
        ranges: coverage.ranges_done as u32,
        ranges_total: coverage.ranges_total as u32,
    }
}
