//! The TTLs of hash fields outside the Redis port: REST, export and import, and backups.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
};
use serde_json::{Value, json};

use crate::backup::Shell;

async fn one_node() -> (Cluster, Api, Client) {
    let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    cluster.settled().await;
    let (api, client) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    (cluster, api, client)
}

/// Returns whether `ttl_ms` is what is left of 900 seconds during a test.
fn is_left(ttl_ms: &Value) -> bool {
    ttl_ms.as_u64().is_some_and(|ttl_ms| (600_000..=900_100).contains(&ttl_ms))
}

#[tokio::test]
async fn rest_sets_and_shows_the_ttls_of_fields() {
    let (_cluster, api, mut client) = one_node().await;
    client.call("HSETEX h EX 900 FIELDS 2 a 1 b 2").await;
    let expire = |field, ttl| json!({"op": "expire", "field": field, "ttl": ttl});
    let changes = json!([expire("a", 0), {"op": "set", "field": "c", "value": "3"}, expire("c", 900), expire("x", 5)]);
    let changed = api.post("/api/cache/members/h", &json!({"type": "hash", "changes": changes})).await.ok();
    assert_eq!(changed["results"], json!([true, true, true, false]));

    let batch = api.post("/api/cache/get-batch?peek=true", &json!(["h"])).await.ok();
    for item in [&api.get("/api/cache/get/h").await.ok()["cache_item"], &batch["results"][0]["result"]["cache_item"]] {
        assert_eq!(item["value"], json!({"a": "1", "b": "2", "c": "3"}));
        let ttls = &item["field_ttls_ms"];
        assert!(ttls["a"].is_null() && is_left(&ttls["b"]) && is_left(&ttls["c"]), "{item}");
    }
    for (query, count) in [("", 3), ("?limit=2", 2), ("?name=a", 1), ("?name=b", 1), ("?name=x", 0)] {
        let page = api.get(&format!("/api/cache/members/h{query}")).await.ok();
        let members = page["members"].as_array().unwrap();
        assert_eq!(members.len(), count);
        assert!(members.iter().all(|member| is_left(&member["ttl_ms"]) == (member["field"] != "a")), "{page}");
    }
}

#[tokio::test]
async fn a_backup_keeps_the_deadlines_of_fields() {
    let ((_source, from, mut writer), shell) = (one_node().await, Shell::new());
    writer.call("HSET h lasting 1").await;
    writer.call_with(&["HSETEX", "h", "EXAT", "4000000000", "FIELDS", "2", "a", "1", "\u{10}escaped", "2"]).await;
    shell.run(&from, "backup cache.backup", 0).await;
    let (_target, to, mut reader) = one_node().await;
    shell.run(&to, "restore cache.backup", 0).await;
    let deadlines = reader.call_with(&["HPEXPIRETIME", "h", "FIELDS", "3", "lasting", "a", "\u{10}escaped"]).await;
    assert_eq!(deadlines, "[-1 4000000000000 4000000000000]");
}

#[tokio::test]
async fn an_import_leaves_out_the_fields_that_have_expired_since_the_export() {
    let item = |structure, ttls| {
        let exported_at = "2020-01-01T00:00:00Z";
        json!({"value": {"a": "1", "b": "2"}, "structure": structure, "field_ttls_ms": ttls, "ttl": null, "exported_at": exported_at})
    };
    let export = json!({"data": {
        "some": item("hash", json!({"a": 5, "gone": 5})),
        "all": item("hash", json!({"a": 5, "b": 5})),
        "later": item("hash", json!({"a": 4_000_000_000_000_u64 - 1_577_836_800_000})),
        "invalid": item("hash", json!({"a": -1})),
        "json": item("none", json!({"a": 5})),
    }});
    let counts =
        |outcome: Value| ["successful_count", "expired_count", "failed_count"].map(|name| outcome[name].clone());
    let (_cluster, api, mut client) = one_node().await;
    assert_eq!(counts(api.post("/api/cache/import", &export).await.json()), [2, 1, 2]);
    assert_eq!(client.pipeline("HKEYS some\nHEXPIRETIME later FIELDS 2 a b").await, ["[b]", "[4000000000 -1]"]);
}
