//! Tests TTLs and expiry.

use ringhold_harness::{client::Api, wait};
use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::shared;

async fn set_with_ttl(api: &Api, key: &str, ttl: Value) -> Value {
    api.post("/api/cache/set", &json!({"key": key, "value": 1, "ttl": ttl})).await.ok()["ttl"].clone()
}

async fn remaining(api: &Api, key: &str) -> Value {
    api.get(&format!("/api/cache/get/{key}")).await.ok()["cache_item"]["ttl"].clone()
}

#[tokio::test]
async fn the_ttl_is_whole_seconds_and_zero_means_for_ever() {
    let api = shared::api();
    assert_eq!(set_with_ttl(&api, "none", Value::Null).await, 3_600);
    assert_eq!(set_with_ttl(&api, "some", json!(60)).await, 60);
    assert_eq!(set_with_ttl(&api, "most", json!(315_360_000)).await, 315_360_000);
    assert_eq!(set_with_ttl(&api, "ever", json!(0)).await, Value::Null);
    assert_eq!(remaining(&api, "ever").await, Value::Null);
    for (key, most) in [("none", 3_600), ("some", 60), ("most", 315_360_000)] {
        let left = remaining(&api, key).await.as_u64().expect("seconds");
        assert!(left <= most && left >= most - 30, "{key}: {left}");
    }
}

#[tokio::test]
async fn other_ttls_are_refused() {
    let api = shared::api();
    for (ttl, kind) in [
        ("-1", "greater_than_equal"),
        ("-99999999999999999999999", "greater_than_equal"),
        ("1.5", "int_from_float"),
        ("1e-3", "int_from_float"),
        ("315360001", "less_than_equal"),
        ("18446744073709551616", "less_than_equal"),
        ("1e308", "less_than_equal"),
        ("\"60\"", "int_type"),
        ("true", "int_type"),
        ("[]", "int_type"),
        ("{}", "int_type"),
    ] {
        let response = api.post_raw("/api/cache/set", format!(r#"{{"key": "k", "value": 1, "ttl": {ttl}}}"#)).await;
        assert_eq!(response.validation_errors(), [format!("{kind} body.ttl")], "{ttl}");
    }
    for (ttl, seconds) in [("6e1", json!(60)), ("60.0", json!(60)), ("-0", Value::Null)] {
        let response = api.post_raw("/api/cache/set", format!(r#"{{"key": "k", "value": 1, "ttl": {ttl}}}"#)).await;
        assert_eq!(response.ok()["ttl"], seconds, "a whole number however it is written: {ttl}");
    }
}

#[tokio::test]
async fn an_item_is_gone_everywhere_once_its_time_is_over() {
    let api = shared::api();
    api.set("stays", json!(1)).await;
    set_with_ttl(&api, "goes", json!(1)).await;
    wait::until("the end of the item", async || api.value("goes").await.is_none().then_some(())).await;
    assert_eq!(api.delete("/api/cache/delete/goes").await.ok()["found"], false);
    let keys = api.get("/api/cache/keys").await.ok();
    assert_eq!((keys["total_keys"].as_u64(), keys["keys"][0]["key"].as_str()), (Some(1), Some("stays")));
    let batch = api.post("/api/cache/get-batch", &json!(["goes", "stays"])).await.ok();
    assert_eq!((batch["found_count"].as_u64(), batch["not_found_count"].as_u64()), (Some(1), Some(1)));
    assert_eq!(api.get("/api/cache/export").await.ok()["total_items"], 1);
    assert_eq!(api.get("/api/cache/stats").await.ok()["statistics"]["total_items"], 1);
    assert_eq!(api.post("/api/cache/clear", &Value::Null).await.ok()["deleted_count"], 1);
}

#[tokio::test]
async fn an_expired_item_counts_as_expired_once_and_reads_of_it_as_misses() {
    let api = shared::api();
    for n in 0..6 {
        set_with_ttl(&api, &format!("k{n}"), json!(1)).await;
    }
    wait::until("the end of the items", async || {
        let stats = api.get("/api/cache/stats").await.ok();
        (stats["statistics"]["expired_count"] == 6).then_some(())
    })
    .await;
    for n in 0..6 {
        assert_eq!(api.strict_value(&format!("k{n}")).await, None);
    }
    let stats = api.get("/api/cache/stats").await.ok();
    assert_eq!((stats["raw_stats"]["expired"].as_u64(), stats["raw_stats"]["misses"].as_u64()), (Some(6), Some(6)));
    assert_eq!(stats["statistics"]["eviction_count"], 0);
}

#[tokio::test]
async fn an_overwrite_gives_a_new_time() {
    let api = shared::api();
    set_with_ttl(&api, "k", json!(1)).await;
    set_with_ttl(&api, "k", json!(0)).await;
    set_with_ttl(&api, "witness", json!(1)).await;
    wait::until("the end of the witness", async || api.value("witness").await.is_none().then_some(())).await;
    assert_eq!(api.value("k").await, Some(json!(1)));
}

#[tokio::test]
async fn a_default_ttl_of_zero_means_no_expiry_and_holds_at_once() {
    let api = shared::api();
    let config = api.patch("/api/cache/config", &json!({"default_ttl": 0})).await.ok();
    assert_eq!(config["config"]["default_ttl"], 0);
    for n in 0..20 {
        assert_eq!(set_with_ttl(&api, &format!("k{n}"), Value::Null).await, Value::Null);
    }
    api.patch("/api/cache/config", &json!({"default_ttl": 77})).await.ok();
    for n in 0..20 {
        assert_eq!(set_with_ttl(&api, &format!("k{n}"), Value::Null).await, 77);
    }
    assert_eq!(set_with_ttl(&api, "own", json!(5)).await, 5);
}

#[tokio::test]
async fn expires_at_is_not_late_by_the_time_that_the_response_took() {
    let api = shared::api();
    let keys: Vec<String> = (0..200).map(|n| format!("k{n}")).collect();
    let items: Vec<Value> = keys.iter().map(|key| json!({"key": key, "value": 1, "ttl": 1_000})).collect();
    api.post("/api/cache/set-batch", &json!(items)).await.ok();
    let mut results = Vec::new();
    for path in ["/api/cache/get-batch?consistency=strict", "/api/cache/get-batch?consistency=strict&peek=true"] {
        results.extend(api.post(path, &json!(keys)).await.ok()["results"].as_array().expect("a list").clone());
    }
    let gets: Vec<Value> = keys[..20].iter().map(|key| json!({"op": "get", "key": key})).collect();
    let committed = api.post("/api/cache/transaction", &json!(gets)).await.ok();
    results.extend(committed["results"].as_array().expect("a list").clone());
    results.push(json!({"result": api.get("/api/cache/get/k0?consistency=strict").await.ok()}));
    for result in results {
        let item = &result["result"]["cache_item"];
        let time = |name: &str| OffsetDateTime::parse(item[name].as_str().expect("a text"), &Rfc3339).expect("a time");
        let life_ms = (time("expires_at") - time("created_at")).whole_milliseconds();
        assert!((900_000..=1_000_000).contains(&life_ms), "{item}");
    }
}
