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

/// Listings deep into the key order that run at the same time; each may hold some 100,000 keys of every node.
const DEEP_PAGES_MAX: usize = 4;
/// Longest body that is looked at where none is taken.
const UNWANTED_BYTES_MAX: usize = 16 * 1024;

/// The REST state that all workers of a router share.
#[derive(Debug)]
pub struct Common {
    /// Listings deep into the key order, for which every node returns many keys; more wait their turn.
    pub(crate) deep_pages: Semaphore,
    /// The memory that imports may use for large items.
    pub(crate) large_items: LargeItemBudget,
    /// The body of `/openapi.json`.
    pub(crate) document: Bytes,
    /// The routes, without a worker's state. They are built once, because building their definitions leaves megabytes in a thread's heap.
    pub(super) routes: axum::Router<Arc<ApiState>>,
    /// How fast copies are filled; written by whoever looks at the cluster, and never held across a wait.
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
            // Our own types cannot fail to be written.
            document: document.to_json().unwrap_or_default().into(),
            routes,
            paces: Mutex::default(),
        }
    }
}

/// The state of one worker that its handlers use.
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

    /// The rate at which replicas are filled, in bytes a second, given each node's total `sent`; `None` until it is known.
    pub(crate) fn pace(&self, sent: &[(NodeId, u64)]) -> Option<u64> {
        let now_ms = self.shared.uptime().as_millis() as u64;
        self.common.paces.lock().note(now_ms, sent)
    }

    /// Records an answered request in the metrics and the access log.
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

    /// The coverage of an answer for which no node had to be asked.
    pub(crate) fn whole(&self) -> Coverage {
        self.cache.whole()
    }

    /// The deadline of a request that begins now.
    pub(crate) fn deadline(&self) -> Deadline {
        Deadline::after(self.options().request_timeout)
    }

    /// Reads a JSON body; one that is declared as something else is refused, unless it is empty: clients call that a form.
    pub(crate) async fn json_body(&self, headers: &HeaderMap, body: &mut RequestBody<'_>) -> Result<Bytes, ApiError> {
        self.declared_body(&Declared::of(headers), body).await
    }

    /// Reads a JSON body whose content headers were already checked.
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

    /// The body of a call that takes none; `None`: there is more in it than is looked at.
    pub(super) async fn unwanted_body(&self, body: &mut RequestBody<'_>) -> Result<Option<Bytes>, ApiError> {
        match read_body(body, UNWANTED_BYTES_MAX, &self.options().patience).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(ApiError::TooLarge(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The backend of a request that may name none. Which one is meant then, the cluster says.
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

    /// Returns the given backend or the default one; the router must already have a view.
    pub(crate) fn backend_now(&self, given: Option<Backend>) -> Backend {
        given.unwrap_or_else(|| self.shared.view.load().default_backend())
    }

    /// The namespace of a call that makes none; `None`: nobody has written to it yet, so it is empty.
    pub(crate) async fn namespace(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
        kind: CallKind,
    ) -> Result<Option<NamespaceId>, ApiError> {
        self.to_api_error(self.cache.find_namespace(namespace_name(headers)?, deadline).await, kind)
    }

    /// The namespace of a write, made if it is not there yet.
    pub(crate) async fn namespace_for_write(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
    ) -> Result<NamespaceId, ApiError> {
        self.to_api_error(self.cache.make_namespace(namespace_name(headers)?, deadline).await, CallKind::Write)
    }

    /// Waits until the view is as new as that of any node that serves, so that what it does not hold is not there.
    pub(crate) async fn catch_up(&self, kind: CallKind, deadline: Deadline) -> Result<(), ApiError> {
        self.to_api_error(self.cache.catch_up(deadline).await, kind)
    }

    /// Has a command applied; its log index, and what the rule book said.
    pub(crate) async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), ApiError> {
        self.to_api_error(self.cache.propose(command, deadline).await, CallKind::Write)
    }

    /// Waits for the first view of the cluster.
    pub(crate) async fn await_view(&self, deadline: Deadline, kind: CallKind) -> Result<(), ApiError> {
        self.to_api_error(self.cache.await_view(deadline).await, kind)
    }

    /// Converts a failure of the cache layer into the error for the client.
    pub(crate) fn to_api_error<T>(&self, result: Result<T, Failure>, kind: CallKind) -> Result<T, ApiError> {
        result.map_err(|failure| self.error(&failure, kind))
    }
}

/// The coverage of an answer that is nothing without the nodes; refused if none of them contributed.
pub(crate) fn contributed(coverage: Coverage) -> Result<Coverage, ApiError> {
    if coverage.nodes_done() == 0 { Err(ApiError::unavailable(NOBODY, CallKind::Read)) } else { Ok(coverage) }
}

/// Whether a body is what is taken, as far as the headers say.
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

/// Refuses a body that is compressed: what it would grow to is not known before it is there.
pub(crate) fn check_coding(headers: &HeaderMap) -> Result<(), ApiError> {
    let is_plain =
        headers.get_all(CONTENT_ENCODING).iter().all(|coding| coding.as_bytes().eq_ignore_ascii_case(b"identity"));
    let refusal =
        || ApiError::NotJson("Compressed bodies are not accepted; send the JSON without Content-Encoding".into());
    is_plain.then_some(()).ok_or_else(refusal)
}

/// The name of the request's namespace.
pub(crate) fn namespace_name(headers: &HeaderMap) -> Result<&str, ApiError> {
    rest::namespace::from_header(headers.get_all("x-cache-namespace").iter().map(http::HeaderValue::as_bytes))
}

/// The coverage as clients see it.
pub(crate) fn shown(coverage: &Coverage) -> rest::Coverage {
    rest::Coverage {
        nodes: coverage.nodes_done() as u32,
        nodes_total: coverage.nodes_total as u32,
        ranges: coverage.ranges_done as u32,
        ranges_total: coverage.ranges_total as u32,
    }
}
