//! The health, readiness and metrics endpoints.

mod news;

use std::{sync::Arc, time::Duration};

use axum::response::{IntoResponse, Response};
use futures_util::future::join;
use http::{HeaderValue, Method, StatusCode, header::CONTENT_TYPE, request::Parts};
use ringhold_model::{
    NodeId,
    config::Backend,
    wire::{BackendState, DiagnosisRequest, NodeStats},
};
use ringhold_rest_core::{
    context::{
        origin::Origin,
        parsed_headers::ParsedHeaders,
        state::{ApiState, coverage_counts},
    },
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Plain},
    error::ApiError,
    openapi::{
        example::NOW_MS,
        operation::{covered, json_response, text_content, text_response},
        schema,
    },
    respond::{self, splice::time},
};
use ringhold_router_core::{
    cache::{ADMIN, Cache, Permission, Reach, Scope, wall_ms},
    metrics,
};
use ringhold_rpc::{
    Deadline,
    tls::{certificate_warnings, connection_warnings},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

/// The timeout for the nodes' statistics. It is short, because `/health` is polled often and must respond quickly.
const HEALTH_WAIT: Duration = Duration::from_millis(1_000);
/// In a node's report on a backend, these words precede the server's own message, which may quote keys or values.
const REFUSES_WRITES: &str = "it refuses writes: ";

pub(super) fn definitions() -> [Endpoint; 4] {
    let check = || vec![Check { name: "leader", ok: true, detail: "node 2 leads".into() }];
    let healthy = || Health { checks: check(), ..Health::new(State::Healthy, NOW_MS) };
    let cannot =
        json_response("Requests cannot be served.", "HealthResponse", json!(Health::new(State::Unhealthy, NOW_MS)));
    let about = "A health report for people and dashboards. The status code is always 200; `status` in the body says \
        whether the cluster is healthy.";
    let text = text_response(
        "Prometheus metrics in the OpenMetrics text format.",
        "application/openmetrics-text",
        text_content("The metrics in the OpenMetrics text format.", None),
    );
    [
        EndpointBuilder::new(Method::GET, "/health", Permission::Public, health)
            .about("health", "service", "Health", about)
            .responds_with(covered("The health report.", "HealthResponse", json!(healthy())), &[500]),
        EndpointBuilder::new(Method::GET, "/livez", Permission::Public, live)
            .about("livez", "service", "Liveness", "")
            .responds("The router's process is running and responds to requests.", Plain(healthy()), &[500]),
        EndpointBuilder::new(Method::GET, "/readyz", Permission::Public, ready)
            .about("readyz", "service", "Readiness", "")
            .query("verbose", schema::text(""), "If present, with any value, the response lists the individual checks.")
            .responds_as("Requests can be served.", Plain(healthy()), &[500])
            .also_responds("503", cannot),
        EndpointBuilder::new(Method::GET, "/metrics", Permission::Granted(Scope::Read, Reach::Cluster), metrics)
            .about(
                "metrics",
                "service",
                "Metrics",
                "The router's Prometheus metrics. The response is 404 if CACHE_METRICS_ENABLED is false.",
            )
            .responds_with(text, &[404, 500]),
    ]
}

#[derive(Deserialize)]
struct ReadyParams {
    verbose: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = HealthResponse)]
struct Health {
    #[schema(inline)]
    status: State,
    #[schema(format = DateTime)]
    timestamp: String,
    version: &'static str,
    /// The individual health checks. `/livez` omits them, and so does `/readyz` without `verbose`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(inline)]
    checks: Vec<Check>,
    /// Human-readable warnings about problems that an operator should look into. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The warnings of the nodes' own health reports. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(inline)]
    node_warnings: Vec<NodeWarning>,
    /// Human-readable findings that may need no action, such as a drop of the hit ratio. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct NodeWarning {
    /// The id of the node.
    node: u64,
    text: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum State {
    Healthy,
    Degraded,
    Unhealthy,
}

#[derive(Serialize, ToSchema)]
struct Check {
    name: &'static str,
    ok: bool,
    detail: String,
}

impl Health {
    fn new(status: State, now_ms: u64) -> Self {
        let (checks, warnings, node_warnings, notes) = Default::default();
        Self {
            status,
            timestamp: time(now_ms),
            version: env!("CARGO_PKG_VERSION"),
            checks,
            warnings,
            node_warnings,
            notes,
        }
    }

    fn now(api: &ApiState, status: State) -> Self {
        Self { version: api.options().release, ..Self::new(status, wall_ms()) }
    }
}

/// Handles `/livez`, which succeeds whenever the process responds.
async fn live(api: Arc<ApiState>, _: Input) -> Result<Plain<Health>, ApiError> {
    Ok(Plain(Health::now(&api, State::Healthy)))
}

/// Handles `/readyz`. Returns 200 if the router has a view, a leader is known, all ranges have primaries, and the
/// router is neither shutting down nor stepping aside.
async fn ready(
    api: Arc<ApiState>,
    input: Input<Nothing, ReadyParams>,
) -> Result<(StatusCode, Plain<Health>), ApiError> {
    let checks = checks(&api);
    let (status, state) = match checks.iter().all(|check| check.ok) {
        true => (StatusCode::OK, State::Healthy),
        false => (StatusCode::SERVICE_UNAVAILABLE, State::Unhealthy),
    };
    let checks = if input.query.verbose.is_some() { checks } else { Vec::new() };
    Ok((status, Plain(Health { checks, ..Health::now(&api, state) })))
}

/// Handles `/health`, a report for people and dashboards. The status code is always 200, and the verdict is in the
/// body.
async fn health(api: Arc<ApiState>, input: Input) -> Result<Response, ApiError> {
    let mut checks = checks(&api);
    let (deadline, request) =
        (Deadline::after(HEALTH_WAIT), DiagnosisRequest { with_spaces: true, namespace: None, with_warnings: true });
    let view = api.shared.view.load_full();
    let (nodes, findings) = join(api.cache.node_stats(None, deadline), api.cache.findings(request, deadline)).await;
    let detailed = backends(&nodes, true);
    let has_reasons = detailed.iter().any(|check| check.detail.contains(REFUSES_WRITES));
    let drop_note = news::drop_note(&findings);
    let shows_details = (has_reasons || drop_note.is_some()) && is_administrator(&api, &input.head).await;
    let backends = if has_reasons && !shows_details { backends(&nodes, false) } else { detailed };
    let unneeded = backends.iter().filter(|check| check.ok && check.detail.contains(BackendState::UNNEEDED));
    let unneeded: Vec<_> = unneeded.map(|check| format!("{}: {}", check.name, check.detail)).collect();
    checks.extend(backends);
    let coverage = Cache::contributors(&view, &nodes);
    // A node that has lost its majority still reports its statistics, but serves no request.
    let has_no_lease = !findings.0.is_empty() && findings.0.iter().all(|(_, node)| !node.has_lease);
    let is_outage = coverage.nodes_done() == 0 || has_no_lease;
    if is_outage && api.shared.view.load().index() > 0 {
        checks.push(Check { name: "serving", ok: false, detail: "total outage: no node serves requests".into() });
    }
    let state = match checks.iter().all(|check| check.ok) && coverage.is_complete() {
        _ if is_outage => State::Unhealthy,
        true => State::Healthy,
        false => State::Degraded,
    };
    let silent = nodes.iter().filter(|(_, stats)| stats.is_none());
    let silent = silent.map(|(node, _)| format!("node {node} does not answer")).collect();
    let (room, reservations) = (api.cache.warnings(&nodes, None), api.cache.reservation_warnings(&nodes));
    let mut warnings = [api.options().warnings(), tls_warnings(&api), silent, room, reservations].concat();
    warnings.extend(api.shared.usage.overload().warnings());
    warnings.extend(api.shared.admission.warning());
    warnings.extend(api.shared.view.probes().dns_warning());
    warnings.extend(
        news::loss_warning(&findings, api.shared.view.load().state.recent_loss, coverage.ranges_total, wall_ms())
            .filter(|_| api.options().warns_of_losses),
    );
    let mut notes = match shows_details {
        true => news::named_drop_notes(&findings, &api.shared.view.load().state),
        false => drop_note.into_iter().collect(),
    };
    notes.extend(unneeded);
    notes.extend(
        api.shared.view.replaced_nodes().iter().map(|node| format!("node {node} is down, and has been replaced")),
    );
    let of_nodes = findings
        .0
        .into_iter()
        .flat_map(|(id, node)| node.warnings.into_iter().map(move |text| NodeWarning { node: id.0, text }));
    let health = Health { checks, warnings, node_warnings: of_nodes.collect(), notes, ..Health::now(&api, state) };
    Ok(respond::covered(Plain(health).into_response(), &coverage_counts(&coverage)))
}

/// Returns the warnings about the router's certificates, and about nodes with which it could not connect again.
fn tls_warnings(api: &ApiState) -> Vec<String> {
    let mut warnings = certificate_warnings();
    if let Some(inside) = &api.options().inside {
        warnings.extend(inside.warning());
        warnings.extend(connection_warnings(&inside.failed_checks()));
    }
    warnings
}

/// Returns whether a request to a public route has an administrator's credential, or authentication is off.
async fn is_administrator(api: &ApiState, head: &Parts) -> bool {
    let Some(origin) = head.extensions.get::<Origin>() else { return false };
    let credential = ParsedHeaders::new(api, &head.method, head.uri.authority(), &head.headers).credential;
    let caller = api.cache.identify(credential.as_deref(), origin.peer.address).await;
    // Guessing API keys is rate limited here as on every other route.
    (credential.is_none() || api.cache.charge_request(&caller).await.is_ok()) && caller.check(ADMIN, None).is_ok()
}

fn checks(api: &ApiState) -> Vec<Check> {
    let view = api.shared.view.load();
    let leader = api.shared.view.status().leader;
    let unassigned = view.state.ranges.iter().filter(|record| record.primary.is_none()).count();
    let check = |name, ok, good: String, bad: &str| Check { name, ok, detail: if ok { good } else { bad.to_owned() } };
    let mut checks = vec![
        check(
            "view",
            view.index() > 0,
            format!("version {} of the cluster's state", view.index()),
            &without_state(api),
        ),
        check(
            "leader",
            leader.is_some(),
            leader.map_or_else(String::new, |leader| format!("node {leader} leads")),
            "no leader is known; is a majority of the nodes running?",
        ),
        check(
            "ranges",
            unassigned == 0 && view.ranges() > 0,
            format!("all {} ranges have an owner", view.ranges()),
            "ranges have no owner yet; the cluster is forming",
        ),
        check(
            "staying",
            !api.shared.is_leaving(),
            "not shutting down".into(),
            "shutting down, and serving until the shutdown delay has passed",
        ),
    ];
    let unreached: Vec<_> = api.shared.aside_for().iter().map(ToString::to_string).collect();
    if !unreached.is_empty() {
        let detail = format!(
            "node {} is unreachable from this router, which keeps serving but is unready while another router reaches every \
             serving node; check the network between them",
            unreached.join(", ")
        );
        checks.push(Check { name: "links", ok: false, detail });
    }
    checks
}

/// Explains why the router has no view of the cluster yet.
fn without_state(api: &ApiState) -> String {
    match api.shared.view.node_troubles() {
        troubles if troubles.is_empty() => "no node has responded yet; are the nodes running?".to_owned(),
        troubles => format!("the router has not reached a running cluster: {}", troubles.join("; ")),
    }
}

/// Returns one check for each configured backend, listing the nodes that report an error for it. The
/// check of a backend that nothing needs passes all the same.
fn backends(nodes: &[(NodeId, Option<NodeStats>)], with_reasons: bool) -> Vec<Check> {
    let shown = |trouble: &String| match trouble.split_once(REFUSES_WRITES).filter(|_| !with_reasons) {
        Some((subject, _)) => format!("{subject}{REFUSES_WRITES}an admin credential shows the reason"),
        None => trouble.clone(),
    };
    let states = || {
        let reports = nodes.iter().filter_map(|(node, stats)| Some((node, stats.as_ref()?)));
        reports.flat_map(|(node, stats)| stats.backends.iter().map(move |state| (*node, state)))
    };
    let check = |backend: Backend| {
        states().any(|(_, state)| state.backend == backend).then_some(())?;
        let troubles = states().filter(|(_, state)| state.backend == backend);
        let mut troubles: Vec<_> = troubles.filter_map(|(node, state)| Some((node, state.trouble.as_ref()?))).collect();
        let ok = troubles.iter().all(|(_, trouble)| trouble.starts_with(BackendState::UNNEEDED));
        // For a backend that nothing needs, one node's report is enough.
        troubles.truncate(if ok { 1 } else { usize::MAX });
        let reports: Vec<_> =
            troubles.iter().map(|(node, trouble)| format!("node {node}: {}", shown(trouble))).collect();
        let detail = if reports.is_empty() { "answers".to_owned() } else { reports.join("; ") };
        Some(Check { name: backend.as_str(), ok, detail })
    };
    Backend::ALL.iter().copied().filter_map(check).collect()
}

async fn metrics(api: Arc<ApiState>, _: Input) -> Result<Response, ApiError> {
    if !api.options().metrics {
        return Err(ApiError::UnknownRoute);
    }
    let is_ready = checks(&api).iter().all(|check| check.ok);
    let dropped = api.shared.access_lines_dropped();
    let text = api.shared.metrics.render(api.shared.view.load().index(), dropped, is_ready);
    let text = text.map_err(|_| ApiError::Internal("the metrics could not be written".into()))?;
    Ok(([(CONTENT_TYPE, HeaderValue::from_static(metrics::CONTENT_TYPE))], text).into_response())
}
