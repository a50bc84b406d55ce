//! What handlers share: the worker's cache, the router's settings, and the way from a request to a checked call.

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
use ringhold_rpc::Deadline;
use tokio::{sync::Semaphore, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{calls, failure::NOBODY};
pub(super) use crate::cache::wall_ms;
use crate::{
    Options,
    cache::{Admission, Cache, Coverage, Failure, ViewCell},
    connections::AccessLog,
    http::{Coming, RequestIds, RequestTag, read_body},
    metrics::Metrics,
    rest::{self, ApiError, CallKind, cluster::Paces},
};

/// Listings deep into the key order that run at the same time; each may hold some 100,000 keys of every node.
const DEEP_PAGES_MAX: usize = 4;
/// Longest body that is looked at where none is taken.
const UNWANTED_BYTES_MAX: usize = 16 * 1024;

/// Shared by all workers of a router.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) view: ViewCell,
    pub(crate) metrics: Metrics,
    pub(crate) access: Option<AccessLog>,
    /// Cancelled once the router was told to stop; it may serve on for a while.
    pub(crate) leaving: CancellationToken,
    /// Listings deep into the key order, for which every node returns many keys; more wait their turn.
    pub(super) deep_pages: Semaphore,
    /// Tells callers apart, and keeps what they have spent.
    pub(crate) admission: Arc<Admission>,
    /// What `/openapi.json` answers.
    pub(super) document: Bytes,
    /// How fast copies are filled; written by whoever looks at the cluster, and never held across a wait.
    paces: Mutex<Paces>,
    started: Instant,
}

impl Shared {
    /// Nothing counted yet. `commands`: those of Redis' clients, if there is a front for them.
    pub(crate) fn new(
        options: Options,
        view: ViewCell,
        access: Option<AccessLog>,
        leaving: CancellationToken,
        commands: &[&'static str],
    ) -> Self {
        let authentication = options.authentication.as_ref();
        let admission = Admission::new(authentication, options.requests_per_minute, options.counter_wait);
        Self {
            // Our own types cannot fail to be written.
            document: calls::openapi(&options.limits, admission.is_on).to_json().unwrap_or_default().into(),
            admission: Arc::new(admission),
            options,
            view,
            metrics: Metrics::new(calls::labels(), commands),
            access,
            leaving,
            deep_pages: Semaphore::new(DEEP_PAGES_MAX),
            paces: Mutex::default(),
            started: Instant::now(),
        }
    }

    /// For how long the router has been there.
    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Whether the router was told to stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.is_cancelled()
    }

    /// Bytes a second with which copies are filled, when the nodes have `sent` so many so far; `None`: not to be told yet.
    pub(super) fn pace(&self, sent: &[(NodeId, u64)]) -> Option<u64> {
        let now_ms = self.started.elapsed().as_millis() as u64;
        self.paces.lock().note(now_ms, sent)
    }

    /// Counts and notes one answered request, which took so long.
    pub(crate) fn note(&self, method: &Method, path: &str, status: StatusCode, duration: Duration, tag: &RequestTag) {
        self.metrics.record(path, status, self.options.tracking.then_some(duration));
        if let Some(access) = &self.access {
            access.note(method.as_str(), path, status.as_u16(), duration, tag.as_str());
        }
    }

    /// Access log lines that were dropped because standard output did not keep up.
    pub(crate) fn access_lines_dropped(&self) -> u64 {
        self.access.as_ref().map_or(0, AccessLog::dropped)
    }
}

/// What the handlers of one worker work with.
pub(crate) struct Core {
    pub(crate) shared: Arc<Shared>,
    pub(crate) cache: Cache,
    pub(crate) ids: RequestIds,
}

impl fmt::Debug for Core {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Core").finish_non_exhaustive()
    }
}

impl Core {
    pub(super) fn new(shared: Arc<Shared>, cache: Cache, router: RouterId) -> Self {
        Self { shared, cache, ids: RequestIds::new(router.0) }
    }

    pub(super) fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The coverage of an answer for which no node had to be asked.
    pub(super) fn whole(&self) -> Coverage {
        self.cache.whole()
    }

    /// The deadline of a request that begins now.
    pub(super) fn deadline(&self) -> Deadline {
        Deadline::after(self.options().request_timeout)
    }

    /// Reads a JSON body; one that is declared as something else is refused, unless it is empty: clients call that a form.
    pub(super) async fn json_body(&self, headers: &HeaderMap, body: &mut Coming<'_>) -> Result<Bytes, ApiError> {
        self.declared_body(&Declared::of(headers), body).await
    }

    /// The same, by what the headers said.
    pub(super) async fn declared_body(&self, declared: &Declared, body: &mut Coming<'_>) -> Result<Bytes, ApiError> {
        let options = self.options();
        if let Err(error) = &declared.json {
            return read_body(body, 0, &options.patience).await.map_err(|_| error.clone());
        }
        declared.coding.clone()?;
        read_body(body, options.limits.body_bytes, &options.patience).await
    }

    /// The body of a call that takes none; `None`: there is more in it than is looked at.
    pub(super) async fn unwanted_body(&self, body: &mut Coming<'_>) -> Result<Option<Bytes>, ApiError> {
        match read_body(body, UNWANTED_BYTES_MAX, &self.options().patience).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(ApiError::TooLarge(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The backend of a request that may name none. Which one is meant then, the cluster says.
    pub(super) async fn backend(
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

    /// The same, once there is a view.
    pub(super) fn backend_now(&self, given: Option<Backend>) -> Backend {
        given.unwrap_or_else(|| self.shared.view.load().default_backend())
    }

    /// The namespace of a call that makes none; `None`: nobody has written to it yet, so it is empty.
    pub(super) async fn namespace(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
        kind: CallKind,
    ) -> Result<Option<NamespaceId>, ApiError> {
        self.told(self.cache.find_namespace(namespace_name(headers)?, deadline).await, kind)
    }

    /// The namespace of a write, made if it is not there yet.
    pub(super) async fn namespace_for_write(
        &self,
        headers: &HeaderMap,
        deadline: Deadline,
    ) -> Result<NamespaceId, ApiError> {
        self.told(self.cache.make_namespace(namespace_name(headers)?, deadline).await, CallKind::Write)
    }

    /// Waits until the view is as new as that of any node that serves, so that what it does not hold is not there.
    pub(super) async fn catch_up(&self, kind: CallKind, deadline: Deadline) -> Result<(), ApiError> {
        self.told(self.cache.catch_up(deadline).await, kind)
    }

    /// Has a command applied; its log index, and what the rule book said.
    pub(super) async fn propose(&self, command: Command, deadline: Deadline) -> Result<(u64, Reply), ApiError> {
        self.told(self.cache.propose(command, deadline).await, CallKind::Write)
    }

    /// Waits for the first view of the cluster.
    pub(super) async fn await_view(&self, deadline: Deadline, kind: CallKind) -> Result<(), ApiError> {
        self.told(self.cache.await_view(deadline).await, kind)
    }

    /// What the cache said, with a failure as the client hears it.
    pub(super) fn told<T>(&self, told: Result<T, Failure>, kind: CallKind) -> Result<T, ApiError> {
        told.map_err(|failure| self.error(&failure, kind))
    }
}

/// The coverage of an answer that is nothing without the nodes; refused if none of them contributed.
pub(super) fn contributed(coverage: Coverage) -> Result<Coverage, ApiError> {
    if coverage.nodes_done() == 0 { Err(ApiError::unavailable(NOBODY, CallKind::Read)) } else { Ok(coverage) }
}

/// Whether a body is what is taken, as far as the headers say.
pub(super) struct Declared {
    json: Result<(), ApiError>,
    coding: Result<(), ApiError>,
}

impl Declared {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let json = rest::check_content_type(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes));
        Self { json, coding: check_coding(headers) }
    }
}

/// Refuses a body that is compressed: what it would grow to is not known before it is there.
pub(super) fn check_coding(headers: &HeaderMap) -> Result<(), ApiError> {
    let is_plain =
        headers.get_all(CONTENT_ENCODING).iter().all(|coding| coding.as_bytes().eq_ignore_ascii_case(b"identity"));
    let refusal = || ApiError::NotJson("Encoded bodies are not taken; send the JSON without Content-Encoding".into());
    is_plain.then_some(()).ok_or_else(refusal)
}

/// The name of the request's namespace.
pub(super) fn namespace_name(headers: &HeaderMap) -> Result<&str, ApiError> {
    rest::namespace::from_header(headers.get_all("x-cache-namespace").iter().map(http::HeaderValue::as_bytes))
}

/// The coverage as clients see it.
pub(super) fn shown(coverage: &Coverage) -> rest::Coverage {
    rest::Coverage {
        nodes: coverage.nodes_done() as u32,
        nodes_total: coverage.nodes_total as u32,
        ranges: coverage.ranges_done as u32,
        ranges_total: coverage.ranges_total as u32,
    }
}
