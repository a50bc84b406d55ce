//! Tests the short responses of reads with `fields` and `bytes`.

use serde_json::{Value, json};

use crate::shared;

const STABLE: [&str; 8] = ["value", "data_type", "created_at", "size", "metadata", "version", "strategy", "backend"];

#[tokio::test]
async fn each_field_is_that_of_the_whole_item() {
    let api = shared::api();
    api.post("/api/cache/set", &json!({"key": "a", "value": {"x": [1]}, "ttl": 0, "metadata": {"m": 1}})).await.ok();
    let whole = api.get("/api/cache/get/a?peek=true").await.ok();
    for name in STABLE.into_iter().chain(["ttl"]) {
        let short = api.get(&format!("/api/cache/get/a?fields={name}")).await.ok();
        assert_eq!(short, json!({"item": {name: whole["cache_item"][name]}}));
    }
    let short = api.get(&format!("/api/cache/get/a?fields={}", STABLE.join("%2C"))).await.ok();
    assert_eq!(short["item"], Value::from_iter(STABLE.map(|name| (name, whole["cache_item"][name].clone()))));
    assert_eq!(api.get("/api/cache/get/b?fields=value").await.ok(), json!({"item": null}));
}

#[tokio::test]
async fn a_batch_has_an_item_a_null_or_an_error_for_each_key() {
    let api = shared::api();
    api.set("a", json!(null)).await;
    let body = api.post("/api/cache/get-batch?fields=value,data_type", &json!(["", "a", "b", "a"])).await.ok();
    let [failed, rest @ ..] = &body["items"].as_array().unwrap()[..] else { panic!("{body}") };
    let item = json!({"value": null, "data_type": "json"});
    assert_eq!(failed["error"]["code"], "validation_error");
    assert_eq!(rest, [item.clone(), json!(null), item]);
    assert_eq!(api.post("/api/cache/get-batch?fields=value", &json!([])).await.ok()["items"], json!([]));
}

#[tokio::test]
async fn only_a_binary_value_is_returned_as_bytes() {
    let api = shared::api();
    api.post("/api/cache/set", &json!({"key": "bytes", "value": "PGI+", "data_type": "binary"})).await.ok();
    api.set("text", json!("PGI+")).await;
    let response = api.get("/api/cache/get/bytes?bytes=true").await;
    let headers = ["content-type", "x-content-type-options"].map(|name| response.header(name));
    assert_eq!((response.text.as_str(), headers), ("<b>", [Some("application/octet-stream"), Some("nosniff")]));
    assert_eq!(api.get("/api/cache/get/text?bytes=true&fields=value").await.ok(), json!({"item": {"value": "PGI+"}}));
}

#[tokio::test]
async fn unknown_fields_and_leases_are_refused() {
    let api = shared::api();
    for query in ["fields=", "fields=value,", "fields=key", "fields=value&lease=5", "bytes=true&lease=5"] {
        api.get(&format!("/api/cache/get/a?{query}")).await.refused(422, "validation_error");
    }
}
