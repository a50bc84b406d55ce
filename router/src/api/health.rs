//! How well the service is, for people, balancers and Prometheus.

use std::{sync::Arc, time::Duration};

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, Method, StatusCode, header::CONTENT_TYPE};
use ringhold_model::{NodeId, config::Backend, wire::NodeStats};
use ringhold_rpc::{Deadline, tls::certificate_warnings};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Draft, Nothing, Plain},
    core::{Core, shown, wall_ms},
    respond,
};
use crate::{
    cache::{Need, Reach, Scope},
    docs::{
        example::NOW_MS,
        operation::{answer, covered, text_content, text_response},
        schema,
    },
    metrics,
    rest::{ApiError, render::time},
};

/// Longest wait for the nodes: health is asked often and must answer soon.
const HEALTH_WAIT: Duration = Duration::from_millis(1_000);

pub(super) fn calls() -> [Call; 4] {
    let check = || vec![Check { name: "leader", ok: true, detail: "node 2 leads".into() }];
    let healthy = || Health { checks: check(), ..Health::new(State::Healthy, NOW_MS) };
    let cannot = answer("Requests cannot be served.", "HealthResponse", json!(Health::new(State::Unhealthy, NOW_MS)));
    let about = "For people and dashboards: always 200, the state is in the body.";
    let text = text_response(
        "Prometheus text, as OpenMetrics.",
        "application/openmetrics-text",
        text_content("Metrics.", None),
    );
    [
        Draft::new(Method::GET, "/health", Need::Public, health)
            .about("health", "service", "Health", about)
            .sends(covered("The state.", "HealthResponse", json!(healthy())), &[500]),
        Draft::new(Method::GET, "/livez", Need::Public, live).about("livez", "service", "Liveness", "").answers(
            "The process serves.",
            Plain(healthy()),
            &[500],
        ),
        Draft::new(Method::GET, "/readyz", Need::Public, ready)
            .about("readyz", "service", "Readiness", "")
            .query("verbose", schema::text(""), "Any value: list the checks.")
            .tells("Requests can be served.", Plain(healthy()), &[500])
            .or("503", cannot),
        Draft::new(Method::GET, "/metrics", Need::Granted(Scope::Read, Reach::Cluster), metrics)
            .about("metrics", "service", "Metrics", "404 when CACHE_METRICS_ENABLED is false.")
            .sends(text, &[404, 500]),
    ]
}

#[derive(Deserialize)]
struct Asked {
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
    /// What was looked at.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(inline)]
    checks: Vec<Check>,
    /// What a person should see to; left out when there is nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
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
        let (checks, warnings) = (Vec::new(), Vec::new());
        Self { status, timestamp: time(now_ms), version: env!("CARGO_PKG_VERSION"), checks, warnings }
    }
}

/// The process serves.
async fn live(_: Arc<Core>, _: Ask) -> Result<Plain<Health>, ApiError> {
    Ok(Plain(Health::new(State::Healthy, wall_ms())))
}

/// 200 when requests can be served: the cluster is in sight, with a leader and owners for all ranges, and the router was not
/// told to stop.
async fn ready(core: Arc<Core>, ask: Ask<Nothing, Asked>) -> Result<(StatusCode, Plain<Health>), ApiError> {
    let checks = checks(&core);
    let (status, state) = match checks.iter().all(|check| check.ok) {
        true => (StatusCode::OK, State::Healthy),
        false => (StatusCode::SERVICE_UNAVAILABLE, State::Unhealthy),
    };
    let checks = if ask.query.verbose.is_some() { checks } else { Vec::new() };
    Ok((status, Plain(Health { checks, ..Health::new(state, wall_ms()) })))
}

/// The cluster as this router sees it. Always 200: the status is in the body, for people and dashboards.
async fn health(core: Arc<Core>, _: Ask) -> Result<Response, ApiError> {
    let mut checks = checks(&core);
    let nodes = core.cache.node_stats(None, Deadline::after(HEALTH_WAIT)).await;
    checks.extend(backends(&nodes));
    let coverage = core.cache.contributors(&nodes);
    let state = match (checks.iter().all(|check| check.ok), coverage.is_complete()) {
        (true, true) => State::Healthy,
        (false, _) if coverage.nodes_done() == 0 => State::Unhealthy,
        _ => State::Degraded,
    };
    let silent = nodes.iter().filter(|(_, stats)| stats.is_none());
    let silent = silent.map(|(node, _)| format!("node {node} does not answer")).collect();
    let (room, reservations) = (core.cache.warnings(&nodes, None), core.cache.reservation_warnings(&nodes));
    let warnings = [core.options().warnings(), certificate_warnings(), silent, room, reservations].concat();
    let health = Health { checks, warnings, ..Health::new(state, wall_ms()) };
    Ok(respond::covered(Plain(health).into_response(), &shown(&coverage)))
}

fn checks(core: &Core) -> Vec<Check> {
    let view = core.shared.view.load();
    let leader = core.shared.view.status().leader;
    let unassigned = view.state.ranges.iter().filter(|record| record.primary.is_none()).count();
    let check = |name, ok, good: String, bad: &str| Check { name, ok, detail: if ok { good } else { bad.to_owned() } };
    vec![
        check(
            "view",
            view.index() > 0,
            format!("state {} of the cluster", view.index()),
            "no node could be asked yet; are the nodes running?",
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
            !core.shared.is_leaving(),
            "was not told to stop".into(),
            "was told to stop, serves on for a moment",
        ),
    ]
}

/// One check a backend that any node has: what is wrong with it, and where.
fn backends(nodes: &[(NodeId, Option<NodeStats>)]) -> Vec<Check> {
    let states = || {
        let told = nodes.iter().filter_map(|(node, stats)| Some((node, stats.as_ref()?)));
        told.flat_map(|(node, stats)| stats.backends.iter().map(move |state| (*node, state)))
    };
    let check = |backend: Backend| {
        states().any(|(_, state)| state.backend == backend).then_some(())?;
        let troubles: Vec<String> = states()
            .filter(|(_, state)| state.backend == backend)
            .filter_map(|(node, state)| Some(format!("node {node}: {}", state.trouble.as_ref()?)))
            .collect();
        let ok = troubles.is_empty();
        let detail = if ok { "answers".to_owned() } else { troubles.join("; ") };
        Some(Check { name: backend.as_str(), ok, detail })
    };
    Backend::ALL.iter().copied().filter_map(check).collect()
}

async fn metrics(core: Arc<Core>, _: Ask) -> Result<Response, ApiError> {
    if !core.options().metrics {
        return Err(ApiError::UnknownRoute);
    }
    let is_ready = checks(&core).iter().all(|check| check.ok);
    let dropped = core.shared.access_lines_dropped();
    let text = core.shared.metrics.render(core.shared.view.load().index(), dropped, is_ready);
    let text = text.map_err(|_| ApiError::Internal("the metrics could not be written".into()))?;
    Ok(([(CONTENT_TYPE, HeaderValue::from_static(metrics::CONTENT_TYPE))], text).into_response())
}
