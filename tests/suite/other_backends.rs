//! A delete, clear or export that names no backend keeps to the default one, and names the others that it leaves out.

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    server::Server,
    wait,
};
use ringhold_model::FeatureLevel;
use serde_json::{Value, json};

use crate::{
    access::{admin, made, require_credentials},
    backup::{Shell, assert_says},
    raw_values::Store,
    small::with_files,
};

const HEADER: &str = "x-cache-other-backends";

async fn store(api: &Api, key: &str, backend: &str) {
    api.post("/api/cache/set", &json!({"key": key, "value": backend, "backend": backend})).await.ok();
}

async fn is_in_file(api: &Api, key: &str) -> bool {
    api.get(&format!("/api/cache/get/{key}?backend=file")).await.ok()["found"] == true
}

#[tokio::test]
async fn a_delete_names_the_backend_that_another_router_has_just_written_to() {
    let mut cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
    let (writer, api) = (cluster.start_router().await, cluster.api());
    store(&api, "both", "memory").await;
    store(&api, "memory", "memory").await;
    store(&writer, "both", "file").await;
    for (key, found, others) in
        [("both", true, json!(["file"])), ("both", false, json!(["file"])), ("memory", true, Value::Null)]
    {
        let deleted = api.delete(&format!("/api/cache/delete/{key}")).await.ok();
        assert_eq!((&deleted["found"], &deleted["other_backends"]), (&json!(found), &others), "{key}");
    }
    assert_eq!(api.delete("/api/cache/delete/both?backend=memory").await.ok().get("other_backends"), None);
    let raw = Store::new(api.clone(), "default");
    for (key, others) in [("both", Some("file")), ("both?backend=memory", None), ("memory", None)] {
        let deleted = raw.call(Method::DELETE, key, &[], b"").await;
        assert_eq!((deleted.status, deleted.header(HEADER)), (204, others), "{key}");
    }
    assert!(is_in_file(&api, "both").await);

    api.patch("/api/cache/config", &json!({"default_backend": "file"})).await.ok();
    store(&api, "both", "memory").await;
    assert_eq!(api.delete("/api/cache/delete/both").await.ok()["other_backends"], json!(["memory"]));
}

#[tokio::test]
async fn each_result_of_a_batch_names_its_own_backends_also_for_a_caller_with_key_patterns() {
    let cluster = Cluster::start_with(Options { nodes: 3, router: require_credentials, ..with_files() }).await;
    let grant = json!({"scopes": ["write"], "key_patterns": ["user:*"]});
    let api = cluster.api().with_key(made(&admin(&cluster), grant).await.1);
    let mut keys: Vec<String> = (0..30).map(|n| format!("user:{n}")).collect();
    keys.push("forbidden".into());
    for key in keys.iter().step_by(3) {
        store(&admin(&cluster), key, "file").await;
    }
    let deleted = api.post("/api/cache/delete-batch", &json!(keys)).await.ok();
    assert_eq!(deleted["results"].as_array().map(Vec::len), Some(keys.len()), "{deleted}");
    for (at, result) in deleted["results"].as_array().expect("results").iter().enumerate() {
        let expected = if at % 3 == 0 && at < 30 { json!(["file"]) } else { Value::Null };
        assert_eq!(result["result"]["other_backends"], expected, "{result}");
    }
}

#[tokio::test]
async fn a_delete_that_is_retried_at_a_new_primary_names_them_too() {
    let mut cluster = Cluster::start_with(Options { backends: with_files().backends, ..Options::for_faults() }).await;
    cluster.settled().await;
    let (api, keys) = (cluster.api(), Vec::from_iter((0..30).map(|n| format!("user:{n}"))));
    for key in &keys {
        store(&api, key, "file").await;
    }
    cluster.nodes[0].kill();
    let deleted = wait::until("the failover", async || {
        Some(api.post("/api/cache/delete-batch", &json!(keys)).await.ok())
            .filter(|deleted| deleted["failed_count"] == 0)
    })
    .await;
    assert_eq!(deleted["results"].as_array().map(Vec::len), Some(keys.len()), "{deleted}");
    for result in deleted["results"].as_array().expect("results") {
        assert_eq!(result["result"]["other_backends"], json!(["file"]), "{result}");
    }
}

#[tokio::test]
async fn a_clear_and_an_export_name_only_the_backends_with_matches() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    store(&api, "user:1", "file").await;
    store(&api.in_namespace("other"), "page:1", "file").await;
    for (query, is_named) in
        [("", true), ("?pattern=user:*", true), ("?pattern=page:*", false), ("?backend=memory", false)]
    {
        store(&api, "user:2", "memory").await;
        let export = api.get(&format!("/api/cache/export{query}")).await;
        assert_eq!(export.header(HEADER), is_named.then_some("file"), "{query}");
        assert!(export.ok()["complete"] == true && !export.text.contains("file"), "{}", export.text);
        let cleared = api.post(&format!("/api/cache/clear{query}"), &Value::Null).await.ok();
        assert_eq!(cleared.get("other_backends"), is_named.then_some(&json!(["file"])), "{query}");
    }
    assert!(is_in_file(&api, "user:1").await);
}

#[tokio::test]
async fn the_commands_warn_and_keep_their_exit_codes() {
    let cluster = Cluster::start_with(with_files()).await;
    let (api, shell) = (cluster.api(), Shell::new());
    store(&api, "user:1", "file").await;
    for (line, code) in [("delete user:1", 3), ("clear user:*", 0), ("export items --pattern user:*", 0)] {
        assert_says(&shell.run(&api, line, code).await, &["warning: the backend file", "--backend file"]);
        let other_key = shell.run(&api, &line.replace("user:", "page:"), code).await;
        assert!(!other_key.contains("warning"), "{other_key}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_backend_that_is_down_is_named_and_fails_nothing() {
    let mut redis = Server::redis().await;
    let backends = redis.settings.clone();
    let cluster = Cluster::start_with(Options { nodes: 1, backends, ..Options::default() }).await;
    let api = cluster.api();
    store(&api, "user:1", "redis").await;
    redis.kill();
    wait::until("the backend to be down", async || {
        (api.get("/api/cache/get/user:1?backend=redis").await.status == 503).then_some(())
    })
    .await;
    assert_eq!(api.delete("/api/cache/delete/user:1").await.ok()["other_backends"], json!(["redis"]));
    assert_eq!(
        api.post("/api/cache/clear?pattern=user:*", &Value::Null).await.ok()["other_backends"],
        json!(["redis"])
    );
    let export = api.get("/api/cache/export").await;
    assert_eq!((export.header(HEADER), &export.ok()["complete"]), (Some("redis"), &json!(true)));
}

#[tokio::test]
async fn a_delete_sends_nothing_new_to_nodes_of_the_previous_release() {
    let cluster = Cluster::start_with(Options { level: FeatureLevel::V5, ..with_files() }).await;
    let api = cluster.api();
    store(&api, "k", "file").await;
    assert_eq!(api.delete("/api/cache/delete/k").await.ok().get("other_backends"), None);
    assert_eq!(api.post("/api/cache/clear", &Value::Null).await.ok()["other_backends"], json!(["file"]));
}
