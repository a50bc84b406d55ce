//! `GET /api/cache/analytics/timeline`: a namespace's requests and errors, and the cluster's events, in the last hour.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join;
use http::Method;
use ringhold_model::{
    stats::MINUTES_KEPT,
    wire::{ClusterEvent, DiagnosisRequest},
};
use ringhold_rest_core::{
    context::state::{ApiState, namespace_name},
    definition::{Endpoint, EndpointBuilder, Input, Success},
    error::ApiError,
    openapi::{example::NOW_MS, schema},
    respond::splice::time,
};
use ringhold_router_core::cache::{Findings, Permission, Reach, Scope, wall_ms};
use ringhold_rpc::Deadline;
use serde::Serialize;
use utoipa::{ToSchema, openapi::schema::ObjectBuilder};

use crate::endpoints::diagnostics::gaps;

/// The timeout for the nodes' events.
const NODES_TIMEOUT: Duration = Duration::from_secs(1);
/// Reports of the same event by different nodes are at most this far apart, in milliseconds.
const SAME_EVENT_MS: u64 = 5_000;

pub(super) fn definition() -> Endpoint {
    let about = "The routers count requests and errors, so this also works while no node responds. A router's counts end with its process.";
    let example = Timeline {
        minutes: vec![Minute { start: time(NOW_MS / 60_000 * 60_000), requests: 72_000, errors: 31 }],
        events: vec![Event {
            at: time(NOW_MS),
            kind: "failover",
            text: "Other nodes took over the ranges of node 2".into(),
        }],
        warnings: Vec::new(),
    };
    EndpointBuilder::new(
        Method::GET,
        "/api/cache/analytics/timeline",
        Permission::Granted(Scope::Read, Reach::Namespace),
        timeline,
    )
    .about("timeline", "analytics", "Errors and events of the last hour", about)
    .in_namespace()
    .responds("The minutes and the events.", Success(example), &[422, 500])
}

#[derive(Serialize, ToSchema)]
#[schema(as = TimelineResponse)]
struct Timeline {
    /// The minutes of the last hour in which the namespace had requests, oldest first.
    #[schema(inline)]
    minutes: Vec<Minute>,
    /// The events of the whole cluster in the last hour, oldest first. Repetitions within a minute are left out.
    #[schema(inline)]
    events: Vec<Event>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Minute {
    #[schema(format = DateTime)]
    start: String,
    /// The number of REST requests and Redis commands.
    requests: u64,
    /// The number of Redis errors, and of REST responses with a status of 400 or above.
    errors: u64,
}

#[derive(Serialize, ToSchema)]
struct Event {
    #[schema(format = DateTime)]
    at: String,
    #[schema(schema_with = kind)]
    kind: &'static str,
    /// A human-readable description; its wording may change.
    text: String,
}

fn kind() -> ObjectBuilder {
    schema::word("A `failover` may also be a planned handover.", ["failover", "configuration", "loss"])
}

/// Merges the events that the nodes have seen.
fn events(findings: &Findings) -> Vec<Event> {
    let mut seen: Vec<_> =
        findings.0.iter().flat_map(|(_, node)| &node.events).map(|(at_ms, event)| (*event, *at_ms)).collect();
    seen.sort_unstable();
    seen.dedup_by(|later, earlier| later.0 == earlier.0 && later.1 < earlier.1 + SAME_EVENT_MS);
    let mut losses = BTreeMap::<u64, (u64, usize)>::new();
    findings.losses().into_iter().for_each(|at_ms| losses.entry(at_ms / 60_000).or_insert((at_ms, 0)).1 += 1);
    let changes = seen.into_iter().map(|(event, at_ms)| match event {
        ClusterEvent::Failover(node) => (at_ms, "failover", format!("Other nodes took over the ranges of node {node}")),
        ClusterEvent::ConfigurationChange => (at_ms, "configuration", "The configuration changed".to_owned()),
    });
    let losses =
        losses.into_values().map(|(at_ms, count)| (at_ms, "loss", format!("Ranges lost their items: {count}")));
    let mut all: Vec<_> = changes.chain(losses).collect();
    all.sort_unstable();
    all.into_iter().map(|(at_ms, kind, text)| Event { at: time(at_ms), kind, text }).collect()
}

async fn timeline(api: Arc<ApiState>, input: Input) -> Result<Success<Timeline>, ApiError> {
    let counts = api.routers().minutes(namespace_name(&input.head.headers)?, input.deadline);
    let findings =
        api.cache.findings(DiagnosisRequest::default(), Deadline::after(NODES_TIMEOUT).earlier(input.deadline));
    let (counts, findings) = join(counts, findings).await;
    let kept = counts
        .value
        .into_iter()
        .filter(|(minute, (requests, _))| minute + MINUTES_KEPT > wall_ms() / 60_000 && *requests > 0);
    let minutes =
        kept.map(|(minute, (requests, errors))| Minute { start: time(minute * 60_000), requests, errors }).collect();
    Ok(Success(Timeline { minutes, events: events(&findings), warnings: counts.gaps }))
}
