//! The `warm` endpoint: stores many keys and values with the same settings.

pub(super) mod from_backend;
pub(super) mod schemas;

use std::sync::Arc;

use http::Method;
use ringhold_model::{config::Backend, wire::Ttl};
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde::Deserialize;
use serde_json::json;

use super::{
    batch::{request::parse_warm, response::Results, store},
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
    parse::{Limits, lifetime},
    respond::ItemResponse,
};

pub(super) fn definitions(limits: &Limits) -> [Endpoint; 1] {
    let mut results = Results::new(2);
    ["config:app", "stats:daily"].iter().for_each(|key| results.stored(key, &stored()));
    let example = body(|out| out.extend(results.into_writes(&COVERAGE)));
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
            .responds_with(covered("The result for each item.", "SetBatchResponse", example), BATCH);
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
    let body = api.json_body(&head.headers, &mut body.0).await?;
    let mut items = parse_warm(&body, &api.options().limits)?;
    for item in items.iter_mut().flatten() {
        item.backend = query.backend;
        item.ttl = query.ttl.map_or(Ttl::Default, lifetime);
    }
    store(&api, admitted_caller(&head.extensions)?, namespace_name(&head.headers)?, &items).await
}
