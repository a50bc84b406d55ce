//! The routes of the batch endpoints, with parameters and examples for the OpenAPI document.

use http::Method;
use ringhold_model::config::Backend;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use serde_json::{Value, json};

use super::response;
use crate::{
    definition::{Endpoint, ItemEndpoint},
    endpoints::{
        get::{
            response::Loader,
            route::{CONSISTENCY, EARLY, FIELDS, LEASE, PEEK, STALE, field_names},
        },
        items::{BATCH, item_endpoint, switch},
        set::route::stored,
    },
    error::CallKind,
    openapi::{
        example::{COVERAGE, ITEM, NOW_MS, body, field_fault, unavailable},
        operation::covered,
        schema,
    },
    parse::{LEASE_S_MAX, WAIT_MS_MAX},
};

const NOT_ATOMIC: &str =
    "The batch is not atomic: an item that fails does not affect the others. Results keep the order of the request.";
const WAIT_BATCH: &str = "With `lease`, the milliseconds to wait for items that other callers are loading. A caller that gets a lease for any item \
     does not wait.";

pub(in crate::endpoints) fn get_batch() -> Endpoint {
    item_endpoint!(POST "/api/cache/get-batch", Read, GetBatch)
        .about("getBatch", "batches", "Read many items", "Results keep the order of the request.")
        .in_namespace()
        .backend_param()
        .query("consistency", schema::consistency(), CONSISTENCY)
        .query("peek", switch(), PEEK)
        .query("lease", schema::count("").minimum(Some(1)).maximum(Some(LEASE_S_MAX)), LEASE)
        .query("wait", schema::count("").maximum(Some(WAIT_MS_MAX)).default(Some(json!(0))), WAIT_BATCH)
        .query("early", schema::count("").maximum(Some(LEASE_S_MAX)).default(Some(json!(0))), EARLY)
        .query("stale", switch(), STALE)
        .query("fields", field_names(), FIELDS)
        .required_raw_body("GetBatchRequest", json!(["user:123", "user:456", "user:789"]))
        .responds_with(covered("The result for each key.", "GetBatchResults", read_batch()), BATCH)
}

pub(in crate::endpoints) fn set_batch() -> Endpoint {
    item_endpoint!(POST "/api/cache/set-batch", Write, SetBatch)
        .about("setBatch", "batches", "Store many items", NOT_ATOMIC)
        .in_namespace()
        .required_raw_body("SetBatchRequest", batch())
        .responds_with(covered("The result for each item.", "SetBatchResponse", stored_batch()), BATCH)
}

pub(in crate::endpoints) fn delete_batch() -> Endpoint {
    item_endpoint!(POST "/api/cache/delete-batch", Write, DeleteBatch)
        .about("deleteBatch", "batches", "Delete many items", "Results keep the order of the request.")
        .in_namespace()
        .backend_filter_param()
        .required_raw_body("DeleteBatchRequest", json!(["user:123", "user:456"]))
        .responds_with(covered("The result for each key.", "DeleteBatchResponse", deleted_batch()), BATCH)
}

fn batch() -> Value {
    json!([
        {"key": "user:123", "value": {"name": "John"}, "data_type": "json", "ttl": 3600},
        {"key": "user:456", "value": {"name": "Jane"}, "data_type": "json", "ttl": -1}
    ])
}

fn stored_batch() -> Value {
    let mut results = response::Results::new(2);
    results.stored("user:123", &stored());
    results.failed(Some("user:456"), &field_fault());
    body(|out| out.extend(results.into_writes(&COVERAGE)))
}

fn deleted_batch() -> Value {
    let mut results = response::Results::new(2);
    results.deleted("user:123", true);
    results.deleted("user:456", false);
    body(|out| out.extend(results.into_deletes(&COVERAGE)))
}

fn read_batch() -> Value {
    let mut results = response::Results::new(3);
    results.hit("user:123", &ITEM, (Backend::Memory, NOW_MS), Loader::Anybody);
    results.miss("user:456", Loader::Anybody);
    results.failed(Some("user:789"), &unavailable(CallKind::Read));
    body(|out| out.extend(results.into_reads(&COVERAGE)))
}
