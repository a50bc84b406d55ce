//! Unknown parameters and fields: one that was meant to restrict a call, such as a misspelled filter, is never silently
//! ignored.

use reqwest::Method;
use ringhold_harness::client::{Api, Response};
use serde_json::{Value, json};

use crate::shared;

/// Returns a client for a new namespace with two `user:` items and one `order:` item.
async fn filled() -> Api {
    let api = shared::api();
    let item = |key: &str| json!({"key": key, "value": 1, "metadata": {"tags": ["t"]}});
    api.post("/api/cache/set-batch", &json!([item("user:1"), item("user:2"), item("order:1")])).await.ok();
    api
}

async fn left(api: &Api) -> Value {
    api.get("/api/cache/keys").await.ok()["total_keys"].clone()
}

async fn post(api: &Api, path: &str, content_type: &str, body: &str) -> Response {
    api.send(api.request(Method::POST, path).header("Content-Type", content_type).body(body.to_owned())).await
}

#[tokio::test]
async fn a_removal_whose_filter_has_another_name_or_place_removes_nothing() {
    let api = filled().await;
    let (json_type, form) = ("application/json", "application/x-www-form-urlencoded");
    for (path, content_type, body, fault) in [
        ("clear?patern=user:*", json_type, "", "extra_forbidden query.patern"),
        ("clear?prefix=user:", json_type, "", "extra_forbidden query.prefix"),
        ("clear?tags=t", json_type, "", "extra_forbidden query.tags"),
        ("clear?namespace=other", json_type, "", "extra_forbidden query.namespace"),
        ("clear", json_type, r#"{"pattern": "user:*"}"#, "extra_forbidden body.pattern"),
        ("clear", json_type, r#"{"tags": ["t"]}"#, "extra_forbidden body.tags"),
        ("clear", form, "pattern=user:*", "extra_forbidden body"),
        ("clear?pattern=user:*", json_type, r#"{"backend": "file"}"#, "extra_forbidden body.backend"),
        ("invalidate?pattern=user:*", json_type, r#"{"tags": ["t"]}"#, "extra_forbidden query.pattern"),
        ("invalidate", json_type, r#"{"tags": ["t"], "patern": "user:*"}"#, "extra_forbidden body.patern"),
        ("write-behind/dead-letters?keys=a", json_type, "", "extra_forbidden query.keys"),
    ] {
        assert_eq!(
            post(&api, &format!("/api/cache/{path}"), content_type, body).await.validation_errors(),
            [fault],
            "{path}"
        );
    }
    let delete = api.request(Method::DELETE, "/api/cache/delete/user:1").json(&json!({"if_version": "1-1"}));
    assert_eq!(api.send(delete).await.validation_errors(), ["extra_forbidden body.if_version"]);
    assert_eq!(
        api.delete("/api/cache/delete/user:1?backnd=file").await.validation_errors(),
        ["extra_forbidden query.backnd"]
    );
    assert_eq!(left(&api).await, 3);
    let refused = api.post("/api/cache/clear", &json!({"pattern": "user:*"})).await.json();
    let msg = refused["detail"][0]["msg"].as_str().expect("a text");
    assert!(msg.contains("`pattern` belongs in the query"), "{msg}");

    // An empty body cannot contain a misplaced filter, so it is accepted.
    for (content_type, body) in [(form, ""), (json_type, "{}"), (json_type, "null")] {
        let cleared = post(&api, "/api/cache/clear?pattern=user:*", content_type, body).await;
        assert!(cleared.ok()["deleted_count"].is_u64(), "{body:?}");
    }
    assert_eq!(left(&api).await, 1);
}

#[tokio::test]
async fn limits_and_settings_under_another_name_are_refused_and_nothing_is_changed() {
    let api = shared::api();
    let quota = format!("/api/namespaces/{}/quota", shared::namespace());
    let put = |body: Value| api.send(api.request(Method::PUT, &quota).json(&body));
    put(json!({"max_items": 1_000})).await.ok();
    assert_eq!(put(json!({"max_item": 2_000})).await.validation_errors(), ["extra_forbidden body.max_item"]);
    assert_eq!(
        api.request(Method::PUT, &format!("{quota}?max_items=5")).send().await.expect("an answer").status(),
        422
    );
    let rows = api.get("/api/namespaces").await.ok();
    let limited = rows["namespaces"].as_array().expect("a list").iter().any(|row| row["quota"]["max_items"] == 1_000);
    assert!(limited, "the quota stays: {rows}");

    let before = api.get("/api/cache/config").await.ok();
    for body in [json!({"maxItems": 5}), json!({"max_items": 5, "ttl": 60}), json!({"config": {"max_items": 5}})] {
        for method in [Method::PATCH, Method::POST] {
            let response = api.send(api.request(method.clone(), "/api/cache/config").json(&body)).await;
            assert_eq!(response.validation_errors().len(), 1, "{method} {body}: {}", response.text);
        }
    }
    let elsewhere = api.post("/api/cache/config?backend=file", &json!({"max_items": 5})).await;
    assert_eq!(elsewhere.validation_errors(), ["extra_forbidden query.backend"]);
    assert_eq!(api.get("/api/cache/config").await.ok(), before);

    for (path, body, fault) in [
        ("plan", json!({"drains": [1]}), "body.drains"),
        ("apply", json!({"copies": 1}), "body.copies"),
        ("apply?replication_factor=1", json!({}), "query.replication_factor"),
        ("pause", json!({"minutes": 5}), "body.minutes"),
        ("resume?node=1", json!({}), "query.node"),
        ("nodes/1/drain", json!({"undo": true}), "body.undo"),
        ("nodes/1/remove?force=false", json!({}), "query.force"),
    ] {
        let response = api.post(&format!("/api/cluster/{path}"), &body).await;
        assert_eq!(response.validation_errors(), [format!("extra_forbidden {fault}")], "{path}");
    }
    for (path, body) in [("settings", json!({"min_insync": 1})), ("nodes/1", json!({"weight": 1, "zone": "a"}))] {
        assert_eq!(api.patch(&format!("/api/cluster/{path}"), &body).await.validation_errors().len(), 1, "{path}");
    }
}

#[tokio::test]
async fn who_stores_is_told_of_another_word_for_an_option_and_may_send_fields_of_its_own() {
    let api = shared::api();
    for (field, value) in [
        ("expire", json!(5)),
        ("expires_in", json!(5)),
        ("TTL", json!(5)),
        ("ifAbsent", json!(true)),
        ("tags", json!(["a"])),
    ] {
        let mut item = json!({"key": "k", "value": 1});
        item[field] = value;
        let fault = format!("extra_forbidden body.{field}");
        assert_eq!(api.post("/api/cache/set", &item).await.validation_errors(), [&*fault]);
        assert_eq!(api.post("/api/cache/getset/k", &item).await.validation_errors(), [&*fault]);
        let batch = api.post("/api/cache/set-batch", &json!([item, {"key": "neighbour", "value": 1}])).await.ok();
        assert_eq!((&batch["failed_count"], &batch["results"][1]["success"]), (&json!(1), &json!(true)), "{batch}");
    }
    assert_eq!(
        api.post("/api/cache/incr/n", &json!({"amount": 5})).await.validation_errors(),
        ["extra_forbidden body.amount"]
    );
    assert_eq!(
        api.post("/api/cache/set?ttl=5", &json!({"key": "k", "value": 1})).await.validation_errors(),
        ["extra_forbidden query.ttl"]
    );
    assert_eq!(api.get("/api/cache/keys?match=user:*").await.validation_errors(), ["extra_forbidden query.match"]);
    assert_eq!(left(&api).await, 1, "the neighbour");

    let own = json!({"key": "k", "value": 1, "created_at": "now", "access_count": 3, "source": "shop", "size": 1});
    api.post("/api/cache/set?_=1767323045", &own).await.ok();
    let item = api.get("/api/cache/get/k?_=1767323045").await.ok()["cache_item"].clone();
    api.post("/api/cache/set", &item).await.ok();
}

#[tokio::test]
async fn a_lifetime_under_another_name_never_becomes_the_default_ttl() {
    let api = shared::api();
    for name in ["expiration_ttl", "expirationTtl", "expiration", "expireAfterSeconds", "ttl_millis", "lifespan"] {
        let item = json!({"key": "k", "value": 1, name: 60});
        for (path, body) in [
            ("set".to_owned(), item.clone()),
            (format!("set?{name}=60"), json!({"key": "k", "value": 1})),
            ("set-batch".to_owned(), json!([item])),
            ("import".to_owned(), json!({"data": {"k": item}})),
            ("incr/k".to_owned(), json!({name: 60})),
            (format!("warm?{name}=60"), json!({"k": 1})),
        ] {
            let response = api.post(&format!("/api/cache/{path}"), &body).await;
            assert!(response.text.contains(&format!("`{name}` is not known")), "{path}: {}", response.text);
        }
    }
    assert_eq!(api.value("k").await, None);
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 60, "expiry_date": "of the offer"})).await.ok();
    let own_fields =
        json!({"a": {"value": 1, "ttl": 60, "expiration": 1}, "b": {"value": 1, "expiration": null, "expired": false}});
    assert_eq!(api.post("/api/cache/import", &json!({"data": own_fields})).await.ok()["successful_count"], 2);
}
