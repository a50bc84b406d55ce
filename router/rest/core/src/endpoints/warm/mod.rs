//! The `warm` endpoint: stores many keys and values with the same settings.

mod copy;
pub(super) mod from_backend;
pub(super) mod schemas;

use std::sync::Arc;

use http::Method;
use ringhold_model::{config::Backend, key::NO_NAMESPACE, wire::Ttl};
use ringhold_router_core::cache::{Caller, Evictions, Permission, Reach, Scope, WarmUp};
use ringhold_rpc::Deadline;
use serde::Deserialize;
use serde_json::json;

use super::{
    batch::{
        request::{SetItem, parse_warm},
        response::Results,
        store,
    },
    items::BATCH,
    set::route::stored,
};
use crate::{
    context::{
        origin::admitted_caller,
        state::{ApiState, namespace_name},
    },
    definition::{Endpoint, EndpointBuilder, Input, Raw, word},
    error::ApiError,
    openapi::{
        example::{COVERAGE, body},
        operation::covered,
        schema,
    },
    parse::{Limits, condition, lifetime},
    respond::ItemResponse,
};

/// A node has this part of a request's timeout to report its evictions.
const COUNTERS_TIMEOUT_DIVISOR: u32 = 5;

pub(super) fn definitions(limits: &Limits) -> [Endpoint; 1] {
    let mut results = Results::new(2);
    ["config:app", "stats:daily"].iter().for_each(|key| results.stored(key, &stored()));
    let example = body(|out| out.extend(results.into_warmed(None, &COVERAGE)));
    let items =
        json!({"config:app": {"version": "1.0.0", "features": ["auth", "api"]}, "stats:daily": {"users": 1000}});
    let about = "Stores the keys and values of one JSON object. Data types are inferred, and whatever no query \
        parameter sets takes its default.";
    let ttl = schema::count("").maximum(Some(limits.ttl_seconds));
    let endpoint =
        EndpointBuilder::new(Method::POST, "/api/cache/warm", Permission::Granted(Scope::Write, Reach::Keys), warm)
            .about("warm", "batches", "Store values by key", about)
            .lenient()
            .in_namespace()
            .query(
                "ttl",
                ttl,
                "The TTL of all items in seconds; 0 means no expiry. If omitted, the configured `default_ttl` applies.",
            )
            .backend_param()
            .required_raw_body("WarmRequest", items)
            .responds_with(covered("The result for each item.", "WarmResponse", example), BATCH);
    [endpoint]
}

#[derive(Deserialize)]
struct WarmParams {
    ttl: Option<u64>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

async fn warm(api: Arc<ApiState>, input: Input<Raw, WarmParams>) -> Result<ItemResponse, ApiError> {
    let Input { head, query, mut body, .. } = input;
    let advice = "`import?on_conflict=skip` keeps existing items";
    condition::refuse_in_headers(&condition::in_headers(&head.headers)?, |_| false, advice)?;
    let body = api.json_body(&head.headers, &mut body.0).await?;
    let mut items = parse_warm(&body, &api.options().limits)?;
    for item in items.iter_mut().flatten() {
        item.backend = query.backend;
        item.ttl = query.ttl.map_or(Ttl::Default, lifetime);
    }
    store_warmed(&api, admitted_caller(&head.extensions)?, namespace_name(&head.headers)?, query.backend, &items).await
}

/// Stores the items, and reports the evictions meanwhile.
async fn store_warmed(
    api: &ApiState,
    caller: &Caller,
    namespace: &str,
    backend: Option<Backend>,
    items: &[SetItem<'_>],
) -> Result<ItemResponse, ApiError> {
    // The writes may create the namespace. Until then, its counters are zero.
    let id = || api.shared.view.load().namespace(namespace).unwrap_or(NO_NAMESPACE);
    let soon = || Deadline::after(api.deadline().remaining() / COUNTERS_TIMEOUT_DIVISOR);
    let mut evictions = Evictions::default();
    evictions.note(&api.cache, (id(), api.backend_now(backend)), soon()).await;
    let (results, coverage) = store(api, caller, namespace, items, &WarmUp(&items)).await?;
    let evicted = evictions.since(&api.cache, id(), soon()).await;
    Ok(ItemResponse::covered(coverage, results.into_warmed(evicted, &coverage)))
}
