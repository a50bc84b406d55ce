//! Invalidation by tags.

use ringhold_harness::{
    client::{Api, Response, most_tags},
    cluster::Cluster,
    resp::Client,
};
use serde_json::{Value, json};

use crate::{shared, small::keys};

async fn set_tagged(api: &Api, key: &str, tags: &[&str]) {
    api.post("/api/cache/set", &json!({"key": key, "value": 1, "metadata": {"tags": tags}})).await.ok();
}

async fn invalidate(api: &Api, body: Value) -> Value {
    api.post("/api/cache/invalidate", &body).await.ok()
}

#[tokio::test]
async fn items_with_any_of_the_tags_or_the_pattern_go_and_are_counted_once() {
    let api = shared::api();
    for n in 0..30 {
        let tags: &[&str] = match n % 3 {
            0 => &["fizz"],
            1 => &["buzz", "fizz"],
            _ => &["other"],
        };
        set_tagged(&api, &format!("k{n:02}"), tags).await;
    }
    let answer = api.post("/api/cache/invalidate", &json!({"tags": ["fizz", "unknown"], "pattern": "k0*"})).await;
    insta::assert_json_snapshot!(answer.ok());
    assert_eq!(answer.header("x-cache-coverage"), Some("3/3"));
    let left: Vec<String> = (0..30).filter(|n| n % 3 == 2 && *n > 9).map(|n| format!("k{n:02}")).collect();
    assert_eq!(keys(&api).await, left);
    let nothing = invalidate(&api, json!({"tags": ["buzz"]})).await;
    assert_eq!(nothing["deleted_count"], 0);
    assert_eq!(nothing["message"], "No item has such a tag or matches the pattern");
    assert_eq!(invalidate(&api, json!({"tags": ["other"], "backend": "memory"})).await["deleted_count"], left.len());
    assert!(keys(&api).await.is_empty());
}

#[tokio::test]
async fn a_tag_is_compared_byte_by_byte_and_is_no_pattern() {
    let api = shared::api();
    for (key, tag) in
        [("1", "a*"), ("2", "ab"), ("3", "A*"), ("4", "é"), ("5", "e\u{301}"), ("6", " "), ("7", "a\u{0}b")]
    {
        set_tagged(&api, key, &[tag]).await;
    }
    assert_eq!(invalidate(&api, json!({"tags": ["a*"]})).await["deleted_count"], 1);
    assert_eq!(invalidate(&api, json!({"tags": ["é"]})).await["deleted_count"], 1);
    assert_eq!(invalidate(&api, json!({"tags": [" ", "a\u{0}b"]})).await["deleted_count"], 2);
    assert_eq!(keys(&api).await, ["2", "3", "5"]);
}

#[tokio::test]
async fn tags_go_with_their_item() {
    let api = shared::api();
    set_tagged(&api, "deleted", &["t"]).await;
    set_tagged(&api, "overwritten", &["t"]).await;
    set_tagged(&api, "stays", &["t"]).await;
    api.delete("/api/cache/delete/deleted").await.ok();
    set_tagged(&api, "overwritten", &["u"]).await;
    api.set("deleted", json!(1)).await;
    assert_eq!(invalidate(&api, json!({"tags": ["t"]})).await["deleted_count"], 1);
    assert_eq!(keys(&api).await, ["deleted", "overwritten"]);
}

#[tokio::test]
async fn an_item_has_at_most_128_tags_of_at_most_128_bytes() {
    let api = shared::api();
    let tags = |count: usize| (0..count).map(|n| format!("{n}{}", "x".repeat(125))).collect::<Vec<String>>();
    let set = |tags: Value| json!({"key": "k", "value": 1, "metadata": {"tags": tags}});
    api.post("/api/cache/set", &set(json!(tags(32)))).await.ok();
    assert_eq!(invalidate(&api, json!({"tags": tags(128)})).await["deleted_count"], 1);
    for (tags, kind) in [
        (json!(Vec::from_iter((0..129).map(|n| n.to_string()))), "too_long"),
        (json!(["x".repeat(129)]), "string_too_long"),
        (json!(["é".repeat(65)]), "string_too_long"),
        (json!([""]), "string_too_short"),
        (json!([1]), "string_type"),
        (json!([null]), "string_type"),
        (json!("a"), "list_type"),
        (json!({"a": 1}), "list_type"),
    ] {
        let faults = api.post("/api/cache/set", &set(tags.clone())).await.validation_errors();
        assert!(faults[0].starts_with(&format!("{kind} body.metadata.tags")), "{tags}: {faults:?}");
        let faults = api.post("/api/cache/invalidate", &json!({"tags": tags})).await.validation_errors();
        assert!(faults[0].starts_with(&format!("{kind} body.tags")), "{tags}: {faults:?}");
    }
}

#[tokio::test]
async fn a_repeated_tag_counts_once() {
    let (api, tags) = (shared::api(), json!(["user:1", "user:2", "user:1"]));
    api.post("/api/cache/set", &json!({"key": "transfer", "value": 1, "metadata": {"tags": tags}})).await.ok();
    assert_eq!(api.post("/api/cache/invalidate/preview", &json!({"tags": tags})).await.ok()["count"], 1);
    assert_eq!(invalidate(&api, json!({"tags": tags})).await["deleted_count"], 1);
    assert_eq!(api.value("transfer").await, None);
}

#[tokio::test]
async fn an_invalidation_needs_tags_or_a_pattern() {
    let api = shared::api();
    for body in [json!({}), json!({"tags": []}), json!({"tags": null, "pattern": null}), json!({"backend": "memory"})] {
        assert_eq!(api.post("/api/cache/invalidate", &body).await.validation_errors(), ["value_error body"], "{body}");
    }
    for (body, fault) in [
        (json!({"tags": ["a"], "backend": "floppy"}), "enum body.backend"),
        (json!({"pattern": 1}), "string_type body.pattern"),
        (json!([]), "model_attributes_type body"),
    ] {
        assert_eq!(api.post("/api/cache/invalidate", &body).await.validation_errors(), [fault], "{body}");
    }
}

#[tokio::test]
async fn a_body_that_is_refused_as_a_whole_is_echoed() {
    let api = shared::api();
    let input = |answer: Response| answer.refused(422, "validation_error")["detail"][0]["input"].clone();
    let (no_tags, only_backend) = (json!({"tags": []}), json!({"backend": "memory"}));
    assert_eq!(input(api.post("/api/cache/invalidate", &no_tags).await), no_tags);
    assert_eq!(input(api.post("/api/cache/invalidate/preview", &no_tags).await), no_tags);
    assert_eq!(input(api.patch("/api/cache/config", &only_backend).await), only_backend);
    assert_eq!(input(api.patch("/api/cluster/settings", &json!({})).await), json!({}));
    let other = json!({"backend": "memory", "default_ttl": 5});
    assert_eq!(input(api.patch("/api/cache/config?backend=file", &other).await), "memory");
}

#[tokio::test]
async fn the_last_of_128_tags_finds_an_item_however_it_was_written() {
    let cluster = Cluster::start().await;
    let (api, mut tags) = (cluster.api(), most_tags());
    let item = |key: &str| json!({"key": key, "value": "text", "metadata": {"tags": tags}});
    api.post("/api/cache/set", &item("set")).await.ok();
    api.post("/api/cache/set-batch", &json!([item("batch"), item("old")])).await.ok();
    api.post("/api/cache/incr/counter", &json!({"metadata": {"tags": tags}})).await.ok();
    let mut redis = Client::connect(cluster.redis_addresses()[0]).await;
    assert_eq!(redis.pipeline("RENAME old renamed\nCOPY set copied\nAPPEND set s").await, ["OK", "1", "5"]);
    let imported = api.in_namespace("imported");
    imported.post("/api/cache/import", &api.get("/api/cache/export").await.ok()).await.ok();
    for api in [&api, &imported] {
        let listed = api.get(&format!("/api/cache/keys?tag={}", tags[127])).await.ok();
        assert_eq!(listed["keys"][4]["tags"], json!(tags));
        assert_eq!(invalidate(api, json!({"tags": [tags[127]]})).await["deleted_count"], 5);
    }
    tags[0].push('x');
    let refused = api.post("/api/cache/set", &json!({"key": "k", "value": 1, "metadata": {"tags": tags}})).await;
    assert_eq!(refused.validation_errors(), ["too_long body.metadata.tags"]);
}
