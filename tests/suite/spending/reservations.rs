//! Tests reservations through the API: the quota endpoint, eviction in a real cluster, and the health warnings.

use reqwest::Method;
use ringhold_harness::{
    client::{Api, Response},
    cluster::{Cluster, Options},
};
use ringhold_model::config::CacheConfig;
use serde_json::{Value, json};

async fn cluster(max_items: u64, max_memory: u64) -> Cluster {
    let config = CacheConfig { max_items, max_memory, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { config, ..Options::default() }).await;
    cluster.settled().await;
    cluster
}

async fn set_quota(api: &Api, quota: Value) -> Response {
    api.send(api.request(Method::PUT, "/api/namespaces/sessions/quota").json(&quota)).await
}

async fn write(api: &Api, batches: usize, value: &Value) {
    for batch in 0..batches {
        let items: Vec<Value> = (0..100).map(|n| json!({"key": format!("k{batch}:{n}"), "value": value})).collect();
        assert_eq!(api.post("/api/cache/set-batch", &json!(items)).await.ok()["successful_count"], 100);
    }
}

async fn reservation_warnings(api: &Api) -> Vec<String> {
    let health = api.get("/health").await.ok();
    let warnings = health["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    warnings.filter(|warning| warning.contains("reserv")).map(str::to_owned).collect()
}

#[tokio::test]
async fn sessions_live_beside_a_page_cache_and_a_quota_call_leaves_their_reservation_alone() {
    let cluster = cluster(600, 0).await;
    let (api, sessions) = (cluster.api(), cluster.api().in_namespace("sessions"));
    set_quota(&api, json!({"reserved_items": 300, "reserved_memory": 1 << 20})).await.ok();
    let quota = set_quota(&api, json!({"max_items": 900, "reserved_memory": null})).await.ok()["quota"].clone();
    assert_eq!((&quota["reserved_items"], &quota["reserved_memory"]), (&json!(300), &Value::Null));
    set_quota(&api, json!({})).await.ok();
    write(&sessions, 3, &json!(1)).await;
    write(&api, 25, &json!(1)).await;
    let listed = api.get("/api/namespaces").await.ok();
    let row =
        listed["namespaces"].as_array().expect("rows").iter().find(|row| row["name"] == "sessions").expect("a row");
    assert_eq!((&row["total_items"], &row["quota"]["reserved_items"]), (&json!(300), &json!(300)));
    assert_eq!(reservation_warnings(&api).await, [""; 0]);
}

#[tokio::test]
async fn more_than_half_is_refused_and_health_warns_when_the_limits_win() {
    let cluster = cluster(600, 200_000).await;
    let api = cluster.api();
    assert_eq!(set_quota(&api, json!({"reserved_items": 451})).await.validation_errors(), ["value_error body"]);
    set_quota(&api, json!({"reserved_items": 450})).await.ok();
    let lowered = api.send(api.request(Method::PATCH, "/api/cache/config").json(&json!({"max_items": 599}))).await;
    assert_eq!(lowered.validation_errors(), ["value_error body"]);

    write(&cluster.api().in_namespace("sessions"), 2, &json!("x".repeat(1_000))).await;
    let warnings = reservation_warnings(&api).await;
    assert!(matches!(&warnings[..], [warning] if warning.contains("half of max_memory")), "{warnings:?}");

    api.post(&format!("/api/cluster/nodes/{}/drain", cluster.id(2)), &json!({})).await.ok();
    cluster.settled().await;
    let warnings = reservation_warnings(&api).await;
    assert!(warnings.iter().any(|warning| warning.contains("450 reserved_items, but only 300")), "{warnings:?}");
}
