//! Tests `POST /api/cache/transaction`: its results, its conditions, and every reason for rejecting a transaction.

use ringhold_harness::{
    client::{Api, Response},
    cluster::{Cluster, Options},
};
use serde_json::{Value, json};

use crate::{
    access::{admin, guarded, made},
    shared,
    small::with_files,
};

pub async fn transact(api: &Api, operations: Value) -> Response {
    api.post("/api/cache/transaction", &operations).await
}

/// Runs a transaction that must succeed, and returns its results.
pub async fn results(api: &Api, operations: Value) -> Vec<Value> {
    let body = transact(api, operations).await.ok();
    body["results"].as_array().expect("a list").iter().map(|entry| entry["result"].clone()).collect()
}

async fn item(api: &Api, key: &str) -> Value {
    api.get(&format!("/api/cache/get/{key}?peek=true")).await.ok()["cache_item"].clone()
}

#[tokio::test]
async fn results_are_those_of_the_single_endpoints() {
    let api = shared::api();
    let single = api.set("old", json!("was here")).await;
    let operations = json!([
        {"op": "get", "key": "old", "if_version": single["version"]},
        {"op": "delete", "key": "old"},
        {"op": "get", "key": "old", "if_absent": true},
        {"op": "set", "key": "new", "value": {"a": 1}, "ttl": 600, "metadata": {"tags": ["t"]}, "if_absent": true},
        {"op": "get", "key": "new"},
        {"op": "incr", "key": "count", "by": 5, "initial": 10, "ttl": 0},
        {"op": "incr", "key": "count"},
    ]);
    let all = results(&api, operations).await;
    assert_eq!(
        (&all[0]["cache_item"]["value"], &all[0]["cache_item"]["version"]),
        (&json!("was here"), &single["version"])
    );
    assert_eq!((&all[1]["found"], &all[2]["found"], api.value("old").await), (&json!(true), &json!(false), None));
    let new = item(&api, "new").await;
    assert_eq!((&new["value"], &new["metadata"]["tags"]), (&json!({"a": 1}), &json!(["t"])));
    assert_eq!((&all[3]["version"], &all[4]["cache_item"]["version"]), (&new["version"], &new["version"]));
    assert_eq!((&all[3]["ttl"], &all[3]["size"], &all[3]["copies"]), (&json!(600), &json!(7), &single["copies"]));
    assert_eq!((&all[5]["value"], &all[6]["value"], &all[6]["ttl"]), (&json!(15), &json!(16), &Value::Null));
    assert_eq!((&all[5]["version"], &all[6]["version"]), (&json!("0-0"), &item(&api, "count").await["version"]));
    let kept = results(&api, json!([{"op": "set", "key": "new", "value": 2, "ttl": 9, "keep_ttl": true}])).await;
    assert!(kept[0]["ttl"].as_u64() > Some(500), "{kept:?}");
    assert!(results(&api, json!([])).await.is_empty());
}

#[tokio::test]
async fn a_failed_operation_is_named_and_nothing_is_applied() {
    let api = shared::api();
    let version = api.set("word", json!("text")).await["version"].clone();
    let mine = api.set("mine", json!(1)).await["version"].clone();
    for (operation, code, found) in [
        (json!({"op": "set", "key": "word", "value": 1, "if_absent": true}), "condition_not_met", &version),
        (json!({"op": "get", "key": "word", "if_version": "1-999"}), "condition_not_met", &version),
        (json!({"op": "delete", "key": "none", "if_version": version}), "condition_not_met", &Value::Null),
        (json!({"op": "incr", "key": "word", "if_absent": true}), "condition_not_met", &version),
        (json!({"op": "incr", "key": "word"}), "not_an_integer", &version),
        (json!({"op": "incr", "key": "mine", "by": i64::MAX}), "integer_overflow", &mine),
        (json!({"op": "get", "key": "mine", "if_version": mine}), "condition_not_met", &mine),
        (json!({"op": "delete", "key": "mine", "if_version": "0-0"}), "condition_not_met", &mine),
    ] {
        let operations = json!([{"op": "incr", "key": "mine"}, operation, {"op": "set", "key": "late", "value": 1}]);
        let body = transact(&api, operations).await.refused(409, code);
        assert_eq!((&body["index"], &body["version"]), (&json!(1), found), "{operation}");
    }
    assert_eq!((&item(&api, "mine").await["version"], api.value("late").await), (&mine, None));
}

#[tokio::test]
async fn invalid_operations_are_listed_by_index() {
    let api = shared::api();
    let operations = json!([
        {"op": "set", "key": "k", "value": 1},
        {"op": "put", "key": "k"},
        {"key": "k"},
        {"op": "set", "key": "k"},
        {"op": "incr", "by": "1"},
        {"op": "delete", "key": "k", "unless": 1},
        {"op": "get", "key": "k", "ifVersion": "1-1"},
        7,
    ]);
    let expected = [
        "enum body.1.op",
        "missing body.2.op",
        "missing body.3.value",
        "missing body.4.key",
        "int_type body.4.by",
        "extra_forbidden body.5.unless",
        "extra_forbidden body.6.ifVersion",
        "model_attributes_type body.7",
    ];
    assert_eq!(transact(&api, operations).await.validation_errors(), expected);
    let large = json!([{"op": "set", "key": "k", "value": 1}, {"op": "set", "key": "l", "value": "x".repeat(1 << 20)}]);
    assert!(transact(&api, large).await.refused(413, "too_large")["detail"].to_string().contains("Operation 1"));
    transact(&api, vec![json!({"op": "get", "key": "k"}); 1_001].into()).await.refused(413, "too_large");
    let conditional = api.request(reqwest::Method::POST, "/api/cache/transaction").header("If-Match", "*").body("[]");
    assert_eq!(api.send(conditional).await.validation_errors(), ["extra_forbidden header"]);
    assert_eq!(api.value("k").await, None);
}

#[tokio::test]
async fn a_transaction_may_have_any_number_of_keys_but_only_one_backend() {
    let router = |router: &mut ringhold_router::Options| {
        router.limits.batch_items = 2_000;
        router.request_timeout = ringhold_harness::wait::TIMEOUT;
    };
    let cluster = Cluster::start_with(Options { router, ..with_files() }).await;
    let api = cluster.api();
    let mixed = json!([{"op": "set", "key": "k", "value": 1}, {"op": "get", "key": "b", "backend": "file"}]);
    let fault = transact(&api, mixed).await.refused(422, "validation_error")["detail"][0].to_string();
    assert!(fault.contains("cannot be isolated") && fault.contains("`file`"), "{fault}");
    assert_eq!(api.value("k").await, None);
    transact(&api, (0..1_001).map(|n| json!({"op": "set", "key": format!("k{n}"), "value": n})).collect()).await.ok();
    assert_eq!(api.value("k1000").await, Some(json!(1_000)));
}

#[tokio::test]
async fn a_transaction_uses_the_backend_and_the_strategy_that_it_names() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    let operations = json!([{"op": "set", "key": "k", "value": 1, "backend": "file"}, {"op": "incr", "key": "k", "backend": "file"}]);
    assert_eq!(transact(&api, operations).await.ok()["results"][0]["result"]["backend"], "file");
    assert_eq!(api.get("/api/cache/get/k?backend=file").await.ok()["cache_item"]["value"], 2);
    assert_eq!(api.value("k").await, None);
    transact(&api, json!([{"op": "set", "key": "k", "value": 1, "strategy": "write_through"}])).await.ok();
    assert_eq!(api.get("/api/cache/get/k").await.ok()["cache_item"]["strategy"], "write_through");
}

#[tokio::test]
async fn each_operation_needs_its_scope_and_its_key() {
    let cluster = guarded().await;
    let root = admin(&cluster);
    let with = async |key: Value| root.with_key(made(&root, key).await.1);
    let (reader, writer) = (with(json!({"scopes": ["read"]})).await, with(json!({"scopes": ["write"]})).await);
    let narrow = with(json!({"scopes": ["read", "write"], "key_patterns": ["own:*"]})).await;
    let stranger = with(json!({"scopes": ["read", "write"], "namespaces": ["other"]})).await;
    for (api, allowed) in [(&reader, "get"), (&writer, "set delete"), (&narrow, "get set delete incr"), (&stranger, "")]
    {
        for op in ["get", "set", "delete", "incr"] {
            let mut operation = json!({"op": op, "key": "own:1"});
            if op == "set" {
                operation["value"] = json!(1);
            }
            let status = transact(api, json!([operation])).await.status;
            assert_eq!(status, if allowed.contains(op) { 200 } else { 403 }, "{op} with {allowed}");
        }
    }
    let operations = json!([{"op": "set", "key": "own:2", "value": 1}, {"op": "get", "key": "foreign"}]);
    transact(&narrow, operations).await.refused(403, "forbidden");
    assert_eq!(root.value("own:2").await, None);
    assert_eq!(results(&reader.in_namespace("unborn"), json!([{"op": "get", "key": "k"}])).await[0]["found"], false);
    assert!(!root.get("/api/namespaces").await.text.contains("unborn"), "a read creates no namespace");
}

#[tokio::test]
async fn a_quota_refuses_the_whole_transaction() {
    let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let api = cluster.api().in_namespace("small");
    let limit = async |quota: Value| {
        api.send(api.request(reqwest::Method::PUT, "/api/namespaces/small/quota").json(&quota)).await.ok();
    };
    let sets = |count| (0..count).map(|n| json!({"op": "set", "key": format!("k{n}"), "value": n})).collect::<Value>();
    limit(json!({"max_items": 3})).await;
    transact(&api, sets(4)).await.refused(507, "quota_exceeded");
    assert_eq!(api.get("/api/cache/keys").await.ok()["total_keys"], 0);
    results(&api, sets(3)).await;
    limit(json!({"max_operations_per_second": 3})).await;
    let statuses = futures_util::future::join_all((0..20).map(async |_| transact(&api, sets(3)).await.status)).await;
    assert!(statuses.contains(&429), "{statuses:?}");
}
