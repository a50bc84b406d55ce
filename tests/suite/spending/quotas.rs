//! Namespace quotas: they are enforced across all nodes, are reported, and affect only their own namespace.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::client::{Api, Response};
use serde_json::{Value, json};

use crate::shared;

async fn allow(name: &str, quota: &Value) -> Response {
    let api = shared::calm().api();
    api.send(api.request(Method::PUT, &format!("/api/namespaces/{name}/quota")).json(quota)).await
}

async fn limited(quota: Value) -> (String, Api) {
    let name = shared::namespace();
    allow(&name, &quota).await.ok();
    let api = shared::calm().api().in_namespace(&name);
    (name, api)
}

async fn set(api: &Api, key: &str, value: Value) -> Response {
    api.post("/api/cache/set", &json!({"key": key, "value": value})).await
}

#[tokio::test]
async fn items_are_bounded_over_all_nodes_and_batches_fail_item_by_item() {
    let (name, api) = limited(json!({"max_items": 300})).await;
    let items: Vec<Value> = (0..500).map(|n| json!({"key": format!("k{n}"), "value": n})).collect();
    let stored = api.post("/api/cache/set-batch", &json!(items)).await.ok();
    let count = stored["successful_count"].as_u64().expect("a count");
    // Each node enforces its own share of the quota. The total can therefore fall short of the quota, and can exceed it
    // only by rounding.
    assert!((240..=302).contains(&count), "{count}");
    let refused = stored["results"].as_array().expect("results").iter().find(|result| result["success"] == false);
    assert_eq!(refused.expect("one is")["error"]["code"], "quota_exceeded");
    let listed = shared::calm().api().get("/api/namespaces").await.ok();
    let row = listed["namespaces"].as_array().expect("rows").iter().find(|row| row["name"] == name.as_str());
    let row = row.expect("it is listed");
    assert_eq!((&row["total_items"], &row["quota"]["max_items"]), (&json!(count), &json!(300)));
    assert_eq!(row["quota"]["max_memory"], Value::Null);
    // A quota evicts nothing, and space that is freed can be used again.
    assert_eq!(api.get("/api/cache/stats").await.ok()["raw_stats"]["evictions"], 0);
    api.post("/api/cache/clear", &Value::Null).await.ok();
    set(&api, "k", json!(1)).await.ok();
}

#[tokio::test]
async fn a_full_namespace_says_what_to_do() {
    let (name, api) = limited(json!({"max_memory": 1})).await;
    let refused = set(&api, "k", json!("x")).await;
    let detail = refused.refused(507, "quota_exceeded")["detail"].as_str().expect("a text").to_owned();
    assert!(detail.contains("memory") && detail.contains("quota"), "{detail}");
    assert_eq!(api.value("k").await, None);
    allow(&name, &json!({})).await.ok();
    set(&api, "k", json!("x")).await.ok();
}

#[tokio::test]
async fn values_have_a_size_and_operations_a_rate() {
    let (name, api) = limited(json!({"max_value_size": 10})).await;
    set(&api, "k", json!("12345678")).await.ok();
    set(&api, "k", json!("123456789")).await.refused(413, "too_large");
    let told = allow(&name, &json!({"max_operations_per_second": 5})).await;
    assert_eq!(
        (told.header("x-cache-coverage"), &told.ok()["quota"]["max_operations_per_second"]),
        (Some("3/3"), &json!(5))
    );
    let keys = json!((0..20).map(|n| format!("k{n}")).collect::<Vec<_>>());
    let read = async |_| {
        let asked = Instant::now();
        (api.post("/api/cache/get-batch", &keys).await, asked.elapsed())
    };
    let reads = join_all((0..12).map(read)).await;
    let (refused, waited) =
        reads.iter().find(|(response, _)| response.status != 200).expect("a batch takes all of a second");
    refused.refused(429, "quota_exceeded");
    assert!(*waited >= Duration::from_millis(100), "who asks again at once is held back: {waited:?}");
    assert_eq!(refused.header("retry-after"), Some("1"));
    allow(&name, &json!({})).await.ok();
    assert_eq!(api.post("/api/cache/get-batch", &keys).await.ok()["found_count"], 0);
}

#[tokio::test]
async fn what_is_no_quota_is_refused() {
    assert_eq!(allow("a", &json!({"max_items": -1})).await.validation_errors(), ["greater_than_equal body.max_items"]);
    assert!(allow("a%20b", &json!({})).await.validation_errors()[0].ends_with("path.namespace"));
}
