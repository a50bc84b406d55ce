//! An unconditional delete, a clear or an export that names no backend covers all of them.

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    server::Server,
    wait,
};
use ringhold_model::{FeatureLevel, config::Backend};
use serde_json::{Value, json};

use crate::{
    access::{admin, made, require_credentials},
    backup::Shell,
    raw_values::Store,
    small::with_files,
};

async fn store(api: &Api, key: &str, backends: &[&str]) {
    for backend in backends {
        api.post("/api/cache/set", &json!({"key": key, "value": backend, "backend": backend})).await.ok();
    }
}

/// Returns those of `memory` and `file` that serve a key.
async fn holders(api: &Api, key: &str) -> Vec<&'static str> {
    let mut found = Vec::new();
    for backend in BOTH {
        let response = api.get(&format!("/api/cache/get/{key}?backend={backend}")).await.ok();
        found.extend((response["found"] == true).then_some(backend));
    }
    found
}

const BOTH: [&str; 2] = ["memory", "file"];
const NONE: [&str; 0] = [];

#[tokio::test]
async fn a_delete_reaches_the_backend_that_another_router_has_just_written_to() {
    for level in [FeatureLevel::V7, FeatureLevel::CURRENT] {
        let mut cluster = Cluster::start_with(Options { nodes: 3, level, ..with_files() }).await;
        let (writer, api) = (cluster.start_router().await, cluster.api());
        for default in BOTH {
            api.patch("/api/cache/config", &json!({"default_backend": default})).await.ok();
            for backends in [&BOTH[..], &["file"], &["memory"], &[]] {
                store(&writer, "k", backends).await;
                assert_eq!(api.delete("/api/cache/delete/k").await.ok()["found"], !backends.is_empty());
                assert_eq!(holders(&api, "k").await, NONE, "{backends:?} with {default}");
                store(&writer, "k", backends).await;
                assert_eq!(api.post("/api/cache/clear", &Value::Null).await.ok()["deleted_count"], backends.len());
                assert_eq!(holders(&api, "k").await, NONE, "{backends:?} with {default}");
            }
        }
        store(&writer, "k", &BOTH).await;
        assert_eq!(Store::new(api.clone(), "default").call(Method::DELETE, "k", &[], b"").await.status, 204);
        assert_eq!(holders(&api, "k").await, NONE);
    }
}

#[tokio::test]
async fn a_removal_with_a_backend_or_a_condition_keeps_to_one_backend() {
    let cluster = Cluster::start_with(with_files()).await;
    let (api, mut redis) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    let version = async || api.get("/api/cache/get/k").await.ok()["cache_item"]["version"].clone();
    for way in 0..8 {
        store(&api, "k", &BOTH).await;
        let transact = async |operation: Value| api.post("/api/cache/transaction", &json!([operation])).await.ok();
        match way {
            0 => drop(api.delete("/api/cache/delete/k?backend=memory").await.ok()),
            1 => drop(api.send(api.request(Method::DELETE, "/api/cache/delete/k").header("If-Match", "*")).await.ok()),
            2 => drop(api.post("/api/cache/clear?backend=memory", &Value::Null).await.ok()),
            3 => drop(transact(json!({"op": "delete", "key": "k", "backend": "memory"})).await),
            4 => drop(transact(json!({"op": "delete", "key": "k", "if_version": version().await})).await),
            5 => drop(redis.pipeline("WATCH k\nMULTI\nDEL k\nEXEC").await),
            6 => drop(redis.pipeline("WATCH k\nMULTI\nDEL k other\nEXEC").await),
            _ => drop(redis.call("DELIFEQ k memory").await),
        }
        assert_eq!(holders(&api, "k").await, ["file"], "way {way}");
    }
}

#[tokio::test]
async fn redis_commands_that_delete_unconditionally_reach_all_backends() {
    let cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
    let (api, mut redis) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    for default in BOTH {
        api.patch("/api/cache/config", &json!({"default_backend": default})).await.ok();
        for (commands, reply) in [
            ("DEL k", "1"),
            ("UNLINK k other k", "1"),
            ("GETDEL k", default),
            ("DELEX k", "1"),
            ("EXPIRE k 0", "1"),
            ("PEXPIREAT k 1", "1"),
            ("MULTI\nDEL k\nEXEC", "[1]"),
            ("MULTI\nSET other 1\nDEL k other\nEXEC", "[OK 2]"),
            ("EVAL return(redis.call('del',KEYS[1])) 1 k", "1"),
            // The script is cached by now, so it is sent to its key's owner.
            ("EVAL return(redis.call('del',KEYS[1])) 1 k", "1"),
            ("FLUSHDB", "OK"),
            ("FLUSHALL", "OK"),
        ] {
            store(&api, "k", &BOTH).await;
            assert_eq!(redis.pipeline(commands).await.pop().as_deref(), Some(reply), "{commands} with {default}");
            assert_eq!(holders(&api, "k").await, NONE, "{commands} with {default}");
        }
    }
}

#[tokio::test]
async fn a_write_that_follows_a_delete_in_a_pipeline_or_a_transaction_stays() {
    let cluster = Cluster::start_with(with_files()).await;
    let (api, mut redis) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    store(&api, "k", &["file"]).await;
    assert_eq!(redis.pipeline("DEL k\nSET k new\nDEL other\nGET k").await, ["1", "OK", "0", "new"]);
    assert_eq!(holders(&api, "k").await, ["memory"]);
    store(&api, "k", &["file"]).await;
    redis.pipeline("MULTI\nDEL k\nSET k new\nEXEC").await;
    assert_eq!(holders(&api, "k").await, ["memory"]);
    store(&api, "j", &["file"]).await;
    let operations =
        json!([{"op": "delete", "key": "j"}, {"op": "delete", "key": "j"}, {"op": "set", "key": "j", "value": 1}]);
    let results = api.post("/api/cache/transaction", &operations).await.ok()["results"].clone();
    assert_eq!([&results[0]["result"]["found"], &results[1]["result"]["found"]], [true, false], "{results}");
    assert_eq!(holders(&api, "j").await, ["memory"]);
}

#[tokio::test]
async fn a_delete_ends_a_load_lease_in_another_backend() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    let token = api.get("/api/cache/get/k?backend=file&lease=30").await.ok()["token"].clone();
    assert!(token.is_string(), "{token}");
    api.delete("/api/cache/delete/k").await.ok();
    let late = json!({"key": "k", "value": "outdated", "backend": "file", "if_version": token});
    assert_eq!(api.post("/api/cache/set", &late).await.status, 409);
}

#[tokio::test]
async fn a_batch_counts_each_key_once_also_for_a_caller_with_key_patterns() {
    let cluster = Cluster::start_with(Options { nodes: 3, router: require_credentials, ..with_files() }).await;
    let (admin, grant) = (admin(&cluster), json!({"scopes": ["write"], "key_patterns": ["user:*"]}));
    let api = cluster.api().with_key(made(&admin, grant).await.1);
    let mut keys: Vec<String> = (0..30).map(|n| format!("user:{n}")).collect();
    keys.push("forbidden".into());
    for (at, key) in keys.iter().enumerate() {
        store(&admin, key, [&BOTH[..], &["file"], &[]][at % 3]).await;
    }
    let deleted = api.post("/api/cache/delete-batch", &json!(keys)).await.ok();
    assert_eq!([&deleted["deleted_count"], &deleted["not_found_count"], &deleted["failed_count"]], [20, 10, 1]);
    for (at, key) in keys[..30].iter().enumerate() {
        assert_eq!(deleted["results"][at]["result"]["found"], at % 3 < 2, "{key}");
        assert_eq!(holders(&admin, key).await, NONE, "{key}");
    }
    assert_eq!(holders(&admin, "forbidden").await, BOTH);
}

#[tokio::test]
async fn deletes_clears_and_exports_cover_all_backends_during_a_failover() {
    let mut cluster = Cluster::start_with(Options { backends: with_files().backends, ..Options::for_faults() }).await;
    cluster.settled().await;
    let keys = Vec::from_iter((0..30).map(|n| format!("user:{n}")));
    let [deletes, clears, exports] = ["deletes", "clears", "exports"].map(|name| cluster.api().in_namespace(name));
    for key in &keys {
        for api in [&deletes, &clears, &exports] {
            store(api, key, &["file"]).await;
        }
    }
    cluster.nodes[0].kill();
    let delete = wait::until("the delete", async || {
        (deletes.post("/api/cache/delete-batch", &json!(keys)).await.ok()["failed_count"] == 0).then_some(())
    });
    let clear = wait::until("the clear", async || {
        (clears.post("/api/cache/clear", &Value::Null).await.status == 200).then_some(())
    });
    let export = wait::until("the export", async || {
        let response = exports.try_send(exports.request(Method::GET, "/api/cache/export")).await.ok()?;
        Some(response.json()).filter(|export| export["complete"] == true)
    });
    assert_eq!(tokio::join!(delete, clear, export).2["total_items"], keys.len());
    for key in &keys {
        assert_eq!([holders(&deletes, key).await, holders(&clears, key).await], [NONE; 2], "{key}");
    }
}

#[tokio::test]
async fn a_clear_removes_and_previews_the_matches_of_all_backends() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    for (query, count) in [("?pattern=user:*", 3), ("?pattern=*:1", 3), ("", 4)] {
        store(&api, "user:1", &BOTH).await;
        store(&api, "user:2", &["file"]).await;
        store(&api, "page:1", &["file"]).await;
        assert_eq!(api.post(&format!("/api/cache/clear/preview{query}"), &Value::Null).await.ok()["count"], count);
        assert_eq!(api.post(&format!("/api/cache/clear{query}"), &Value::Null).await.ok()["deleted_count"], count);
        assert_eq!(holders(&api, "user:1").await, NONE, "{query}");
    }
}

#[tokio::test]
async fn removals_leave_alone_the_backends_that_only_other_namespaces_use() {
    for (default, other) in [(Backend::Memory, Backend::File), (Backend::File, Backend::Memory)] {
        let cluster = Cluster::start_with(with_files()).await;
        let api = cluster.api();
        api.patch("/api/cache/config", &json!({"default_backend": default.as_str()})).await.ok();
        store(&api.in_namespace("other"), "k", &[other.as_str()]).await;
        store(&api, "k", &[default.as_str()]).await;
        let before = cluster.state();
        api.delete("/api/cache/delete/k").await.ok();
        api.post("/api/cache/clear", &Value::Null).await.ok();
        let (after, id) = (cluster.state(), before.namespace_id("default").expect("it exists"));
        let cleared = Backend::ALL.iter().filter(|it| after.generation(id, **it) != before.generation(id, **it));
        assert_eq!(cleared.collect::<Vec<_>>(), [&default]);
    }
}

#[tokio::test]
async fn the_import_of_an_export_puts_the_items_of_all_backends_back() {
    const ITEMS: usize = 2_500;
    let cluster = Cluster::start_with(with_files()).await;
    let (api, shell) = (cluster.api(), Shell::new());
    let items: Vec<Value> = (0..ITEMS).map(|n| json!({"key": format!("k{n}"), "value": "memory"})).collect();
    assert_eq!(api.post("/api/cache/import", &json!(items)).await.ok()["successful_count"], ITEMS);
    let keys = Vec::from_iter((ITEMS - 20..ITEMS + 5).map(|n| format!("k{n}")));
    for key in &keys {
        store(&api, key, &["file"]).await;
    }
    // Parsing the document would drop one of two members with the same name.
    let (document, total) = (api.get("/api/cache/export").await.ok(), ITEMS + keys.len());
    assert_eq!(document["data"].as_object().map(|data| data.len()), Some(total));
    assert_eq!(
        (&document["data"]["k2499"]["value"], &document["data"]["k2500"]["value"]),
        (&json!("memory"), &json!("file"))
    );
    assert_eq!(api.get("/api/cache/export?backend=file").await.ok()["total_items"], keys.len());
    shell.run(&api, "export items", 0).await;
    for is_document in [true, false] {
        assert!(shell.run(&api, "clear --all", 0).await.contains(&format!("{total} removed")));
        match is_document {
            true => assert_eq!(api.post("/api/cache/import", &document).await.ok()["successful_count"], total),
            false => drop(shell.run(&api, "import items", 0).await),
        }
        assert_eq!(
            [holders(&api, "k0").await, holders(&api, "k2499").await, holders(&api, "k2500").await],
            [&["memory"][..], &BOTH, &["file"]]
        );
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_backend_that_is_down_fails_only_the_requests_with_a_match_in_it() {
    let mut redis = Server::redis().await;
    let backends = redis.settings.clone();
    let cluster = Cluster::start_with(Options { nodes: 1, backends, ..Options::default() }).await;
    let api = cluster.api();
    store(&api, "user:1", &["redis"]).await;
    redis.kill();
    store(&api, "page:1", &["memory"]).await;
    assert_eq!(api.get("/api/cache/export?pattern=page:*").await.ok()["complete"], true);
    assert_eq!(api.delete("/api/cache/delete/page:1").await.ok()["found"], true);
    for pattern in ["page:*", "*:2"] {
        api.post(&format!("/api/cache/clear?pattern={pattern}"), &Value::Null).await.ok();
    }
    let export = api.try_send(api.request(Method::GET, "/api/cache/export")).await;
    assert!(export.is_err() || export.is_ok_and(|export| export.json()["complete"] != true));
    let deleted = api.delete("/api/cache/delete/user:1").await;
    assert_eq!((deleted.status, &deleted.json()["outcome"]), (503, &json!("unknown")), "{}", deleted.text);
    assert_eq!(api.post("/api/cache/clear", &Value::Null).await.ok()["deleted_count"], 1);
}
