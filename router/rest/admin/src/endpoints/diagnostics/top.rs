//! `GET /api/top`: the load of the last few seconds on all routers, by caller, namespace and command.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join;
use http::Method;
use ringhold_model::wire::DiagnosisRequest;
use ringhold_rest_core::{
    context::{origin::admitted_caller, state::ApiState},
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::ApiError,
    openapi::schema,
};
use ringhold_router_core::{
    cache::{Permission, Reach, Scope},
    usage::{Load, RateRow},
};
use ringhold_rpc::Deadline;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{EXAMPLE_CALLER, gaps, present};

/// The timeout for the nodes' CPU time.
const NODES_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn definition() -> Endpoint {
    let about = "Rates over the last 5 to 10 seconds, summed over all routers. A caller that is not an administrator sees its own \
        rows, and without their names those of others in the namespaces that it may read.";
    let load = Load { requests: 1_200.0, errors: 0.0, received: 9e6, sent: 6e3, busy_ns: 4e7, duration_us: 6e5 };
    let row = RateRow { caller: EXAMPLE_CALLER.into(), namespace: "default".into(), command: "set".into(), load };
    let query = Query { by: Grouping::All, sort: Order::Cpu, limit: 20, namespace: None };
    let example =
        Top::new(vec![row], &query, vec![NodeLoad { namespace: "default".into(), cpu_percent: 5.5 }], Vec::new());
    let by = schema::word("", ["all", "caller", "namespace", "command"]).default(Some(json!("all")));
    let sort = schema::word("", ["cpu", "requests", "errors", "bytes", "duration"]).default(Some(json!("cpu")));
    EndpointBuilder::new(Method::GET, "/api/top", Permission::Granted(Scope::Read, Reach::Namespaces), top)
        .about("top", "diagnostics", "Load by caller, namespace and command", about)
        .query("by", by, "The field to group by. With `all`, each row is one command of one caller in one namespace.")
        .query(
            "sort",
            sort,
            "The figure whose highest values come first. `duration` is the time that all requests took together.",
        )
        .query("limit", schema::rows(1_000, 20), "The maximum number of rows.")
        .query("namespace", schema::namespace(), "Counts only the load in this namespace.")
        .responds("The rates.", Success(example), &[422, 500])
}

#[derive(Deserialize)]
struct Query {
    by: Grouping,
    sort: Order,
    limit: usize,
    namespace: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Grouping {
    All,
    Caller,
    Namespace,
    Command,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Order {
    Cpu,
    Requests,
    Errors,
    Bytes,
    Duration,
}

#[derive(Serialize, ToSchema)]
#[schema(as = TopResponse)]
struct Top {
    total: Rates,
    #[schema(inline)]
    rows: Vec<Row>,
    /// The nodes' CPU time by namespace, the highest first. It includes the scripts that run on nodes, and replication.
    #[schema(inline)]
    nodes: Vec<NodeLoad>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Row {
    /// The caller, as the audit log names it. Null if it is hidden or unknown, or if the rows are grouped otherwise.
    #[schema(required)]
    caller: Option<String>,
    /// Null for work outside any existing namespace, or if the rows are grouped otherwise.
    #[schema(required)]
    namespace: Option<String>,
    /// The Redis command, or the method and route. Null if the rows are grouped otherwise.
    #[schema(required)]
    command: Option<String>,
    #[serde(flatten)]
    #[schema(inline)]
    rates: Rates,
}

#[derive(Serialize, ToSchema)]
#[schema(as = RequestRates)]
struct Rates {
    requests_per_second: f64,
    /// Redis errors, and REST responses with a status of 400 or above, apart from misses.
    errors_per_second: f64,
    received_bytes_per_second: f64,
    sent_bytes_per_second: f64,
    /// The routers' CPU time, as a percentage of one core.
    cpu_percent: f64,
    /// The mean duration of the requests in microseconds. Null if none has finished.
    #[schema(required)]
    mean_duration_us: Option<u64>,
}

#[derive(Serialize, ToSchema)]
struct NodeLoad {
    namespace: String,
    /// The CPU time of all nodes, as a percentage of one core.
    cpu_percent: f64,
}

impl From<Load<f64>> for Rates {
    fn from(load: Load<f64>) -> Self {
        let rounded = |rate: f64| (rate * 100.0).round() / 100.0;
        Self {
            requests_per_second: rounded(load.requests),
            errors_per_second: rounded(load.errors),
            received_bytes_per_second: load.received.round(),
            sent_bytes_per_second: load.sent.round(),
            cpu_percent: rounded(load.busy_ns / 1e7),
            mean_duration_us: (load.requests > 0.0).then(|| (load.duration_us / load.requests) as u64),
        }
    }
}

impl Top {
    fn new(rows: Vec<RateRow>, query: &Query, nodes: Vec<NodeLoad>, warnings: Vec<String>) -> Self {
        let (mut total, mut groups) = (Load::default(), BTreeMap::<_, Load<f64>>::new());
        let kept =
            |text: String, field: Grouping| present(text).filter(|_| query.by == Grouping::All || query.by == field);
        for RateRow { caller, namespace, command, load } in rows {
            let group = (
                kept(caller, Grouping::Caller),
                kept(namespace, Grouping::Namespace),
                kept(command, Grouping::Command),
            );
            groups.entry(group).or_default().add(load);
            total.add(load);
        }
        let figure = |load: &Load<f64>| match query.sort {
            Order::Cpu => load.busy_ns,
            Order::Requests => load.requests,
            Order::Errors => load.errors,
            Order::Bytes => load.received + load.sent,
            Order::Duration => load.duration_us,
        };
        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_by(|(_, one), (_, other)| figure(other).total_cmp(&figure(one)));
        let row = |((caller, namespace, command), load): (_, Load<f64>)| Row {
            caller,
            namespace,
            command,
            rates: load.into(),
        };
        Self { total: total.into(), rows: groups.into_iter().take(query.limit).map(row).collect(), nodes, warnings }
    }
}

async fn top(api: Arc<ApiState>, input: Input<Nothing, Query>) -> Result<Success<Top>, ApiError> {
    let caller = admitted_caller(&input.head.extensions)?;
    let findings =
        api.cache.findings(DiagnosisRequest::default(), Deadline::after(NODES_TIMEOUT).earlier(input.deadline));
    let (mut rates, findings) = join(api.routers().rates(caller, input.deadline), findings).await;
    let is_wanted = |name: &str| input.query.namespace.as_ref().is_none_or(|wanted| wanted == name);
    rates.value.retain(|row| is_wanted(&row.namespace));
    let view = api.shared.view.load();
    let mut busy_us = BTreeMap::<&str, u64>::new();
    for (id, micros) in findings.0.iter().flat_map(|(_, node)| &node.busy) {
        let name =
            view.state.namespaces.get(id).map(|namespace| namespace.name.as_str()).filter(|name| is_wanted(name));
        if let Some(name) =
            name.filter(|name| caller.check(Permission::Granted(Scope::Read, Reach::Namespace), Some(name)).is_ok())
        {
            *busy_us.entry(name).or_default() += micros;
        }
    }
    let load = |(name, micros): (&str, u64)| NodeLoad {
        namespace: name.to_owned(),
        cpu_percent: (micros / 100) as f64 / 100.0,
    };
    let mut nodes: Vec<_> = busy_us.into_iter().map(load).collect();
    nodes.sort_by(|one, other| other.cpu_percent.total_cmp(&one.cpu_percent));
    nodes.truncate(input.query.limit);
    Ok(Success(Top::new(rates.value, &input.query, nodes, rates.gaps)))
}
