//! `GET /api/cache/why`, the misses by cause and the largest keys.

use futures_util::future::join_all;
use ringhold_harness::{client::Api, cluster::Cluster, wait::until};
use serde_json::{Value, json};

use super::{TwoRouters, columns};
use crate::{
    access::FIRST_KEY,
    backup::{Shell, assert_says},
    small::{small, with_files},
};

async fn why(api: &Api, key: &str) -> Value {
    api.get(&format!("/api/cache/why/{key}")).await.ok()
}

async fn removal(api: &Api, key: &str, fields: &[&str]) -> Value {
    columns(&json!([why(api, key).await["removal"]]), fields)[0].take()
}

#[tokio::test]
async fn every_way_of_deleting_names_its_caller_and_command() {
    let site = TwoRouters::start(3).await;
    let mut job = site.application("job", json!({})).await;
    for (commands, expected) in [
        ("SET k 1\nDEL k", "del"),
        ("MSET k 1 other 1\nUNLINK other k", "unlink"),
        ("SET k 1\nSET x 1\nDEL x\nGETDEL k", "getdel"),
        ("HSET k f 1\nHDEL k f", "hdel"),
        ("RPUSH k 1\nLPOP k", "lpop"),
        ("SET k 1\nRENAME k elsewhere", "rename"),
        ("SET k 1\nEVAL return(redis.call('del',KEYS[1])) 1 k", "eval"),
        ("SET k 1\nEVAL return(redis.call('del','k')) 0", "eval"),
        ("SET k 1\nMULTI\nDEL k\nSET y 1\nEXEC", "exec"),
    ] {
        job.redis.pipeline(commands).await;
        let found = removal(&site.admin, "k", &["cause", "command", "caller", "address"]).await;
        assert_eq!(found, json!(["deleted", expected, job.name, "127.0.0.1"]), "{commands}");
    }
    for (path, body, expected) in [
        ("/api/cache/delete-batch", json!(["k"]), json!(["deleted", [], null])),
        ("/api/cache/transaction", json!([{"op": "delete", "key": "k"}]), json!(["deleted", [], null])),
        ("/api/cache/invalidate", json!({"tags": ["t", "u"]}), json!(["invalidated", ["t", "u"], null])),
        ("/api/cache/invalidate", json!({"pattern": "k*"}), json!(["invalidated", [], "k*"])),
    ] {
        job.api.post("/api/cache/set", &json!({"key": "k", "value": 1, "metadata": {"tags": ["t"]}})).await.ok();
        job.api.post(path, &body).await.ok();
        assert_eq!(removal(&site.admin, "k", &["cause", "tags", "pattern"]).await, expected, "{body}");
        assert_eq!(removal(&site.admin, "k", &["command", "caller"]).await, json!([format!("POST {path}"), job.name]));
    }
    job.redis.pipeline("SET k 1\nFLUSHDB").await;
    assert_eq!(removal(&site.admin, "k", &["cause", "caller"]).await, json!(["cleared", job.name]));
}

#[tokio::test]
async fn only_an_administrator_learns_about_other_callers() {
    let site = TwoRouters::start(1).await;
    let job = site.application("secret-job", json!({})).await;
    let narrow = site.application("narrow", json!({"key_patterns": ["mine:*"]})).await;
    for (path, body) in
        [("/api/cache/invalidate", json!({"tags": ["secret"], "pattern": "mine:*"})), ("/api/cache/clear", json!({}))]
    {
        narrow.api.set("mine:1", json!(1)).await;
        job.api.post(path, &body).await.ok();
        let hidden = why(&narrow.api, "mine:1").await.to_string();
        assert!(!["secret", "mine:*", "127.0.0.1"].iter().any(|text| hidden.contains(text)), "{hidden}");
        assert_eq!(removal(&job.api, "mine:1", &["caller"]).await, json!([job.name]), "a caller sees itself");
    }
    narrow.api.get("/api/cache/why/theirs:1").await.refused(403, "forbidden");
}

#[tokio::test]
async fn a_present_key_is_described_without_its_value_and_without_a_read() {
    let (_cluster, api) = small(100).await;
    api.post("/api/cache/set", &json!({"key": "k", "value": "confidential", "ttl": 600})).await.ok();
    api.value("k").await;
    why(&api, "k").await;
    let found = why(&api, "k").await;
    assert_eq!(columns(&json!([found["item"]]), &["size", "access_count"]), json!([[14, 1]]));
    assert!(
        found["item"]["ttl"].as_u64() > Some(500)
            && found["primary"] == 1
            && !found.to_string().contains("confidential")
    );
    assert_eq!(removal(&api, "never", &["cause", "at"]).await, json!(["unknown", null]));
    assert_eq!(removal(&api.in_namespace("absent"), "k", &["cause"]).await, json!(["unknown"]));
    assert_eq!(api.get("/api/namespaces").await.ok()["total_namespaces"], 1);
}

#[tokio::test]
async fn misses_are_divided_by_cause_in_statistics_and_advice() {
    let (cluster, api) = small(10).await;
    let mut redis = ringhold_harness::resp::Client::connect(cluster.redis_addresses()[0]).await;
    redis.pipeline("SET expired 1 PX 1\nSET deleted 1\nDEL deleted\nSET evicted 1").await;
    until("the key expires", async || (why(&api, "expired").await["removal"]["cause"] == "expired").then_some(()))
        .await;
    for number in 0..10 {
        api.set(&number.to_string(), json!(1)).await;
    }
    assert_eq!(removal(&api, "evicted", &["cause", "limit"]).await, json!(["evicted", "max_items"]));
    redis
        .pipeline(&format!("{}GET deleted\nMGET evicted evicted\nHGET never f\nGET 9", "GET expired\n".repeat(100)))
        .await;
    let stats = api.get("/api/cache/stats").await.ok();
    let expected =
        json!({"expired": 100, "evicted": 2, "deleted": 1, "invalidated": 0, "cleared": 0, "lost": 0, "unknown": 1});
    assert_eq!((&stats["misses_by_cause"], &stats["raw_stats"]["misses"]), (&expected, &json!(104)));
    assert_eq!((&stats["recent"]["hits"], &stats["recent"]["misses"]), (&json!(1), &json!(104)));
    let advice = api.get("/api/cache/analytics/advice").await.ok();
    assert!(advice["misses_by_cause"] == expected && advice.to_string().contains("96 % of the misses"), "{advice}");
}

#[tokio::test]
async fn the_cause_survives_the_death_of_the_primary() {
    let mut cluster = Cluster::start_for_faults().await;
    let api = cluster.api();
    api.set("k", json!(1)).await;
    api.delete("/api/cache/delete/k").await.ok();
    let primary = why(&api, "k").await["primary"].clone();
    let number = (0..3).find(|number| primary == cluster.id(*number).0).unwrap();
    cluster.nodes[number].kill();
    let after = until("the range has a new primary", async || {
        Some(api.get("/api/cache/why/k").await.json())
            .filter(|why| why["primary"].is_u64() && why["primary"] != primary)
    })
    .await;
    assert_eq!(columns(&json!([after["removal"]]), &["cause", "command"]), json!([["deleted", null]]));
}

#[tokio::test]
async fn a_deletion_in_a_backend_is_attributed_too() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "backend": "file", "metadata": {"tags": ["t"]}}))
        .await
        .ok();
    assert_eq!(columns(&json!([why(&api, "k?backend=file").await["item"]]), &["size", "tags"]), json!([[1, ["t"]]]));
    api.delete("/api/cache/delete/k?backend=file").await.ok();
    assert_eq!(removal(&api, "k?backend=file", &["command"]).await, json!(["DELETE /api/cache/delete/"]));
    assert_eq!(removal(&api, "k", &["cause"]).await, json!(["unknown"]));
}

#[tokio::test]
async fn the_largest_keys_of_all_nodes_are_merged() {
    let cluster = Cluster::start().await;
    let api = cluster.api();
    let items: Value = (0..2_000).map(|number| (format!("k{number}"), json!("x".repeat(number % 1_999 * 3)))).collect();
    api.post("/api/cache/import", &items).await.ok();
    api.in_namespace("other").set("foreign", json!("x".repeat(100_000))).await;
    api.set("huge", json!("x".repeat(50_000))).await;
    let largest = api.get("/api/cache/analytics/largest-keys?limit=200").await.ok();
    let sizes: Vec<_> =
        largest["largest_keys"].as_array().unwrap().iter().map(|key| key["bytes"].as_u64().unwrap()).collect();
    assert!(sizes.len() == 200 && sizes.iter().rev().is_sorted() && sizes[199] > 5_390, "{sizes:?}");
    assert_eq!((&largest["largest_keys"][0]["key"], &largest["items_looked_at"]), (&json!("huge"), &json!(2_001)));
}

#[tokio::test]
async fn concurrent_invalidations_each_keep_their_count_and_their_caller() {
    let site = TwoRouters::start(3).await;
    let jobs = [site.application("even", json!({})).await, site.application("odd", json!({})).await];
    let item = |n: usize, at| json!({"key": format!("g{n}:{at}"), "value": 1, "metadata": {"tags": [format!("t{n}")]}});
    // The last groups are too large for a shared walk.
    let size = |n: usize| if n < 38 { n % 4 } else { 1_000 };
    for n in (0..40).filter(|n| size(*n) > 0) {
        jobs[0].api.post("/api/cache/set-batch", &(0..size(n)).map(|at| item(n, at)).collect()).await.ok();
    }
    let selector = |n: usize| match n % 3 {
        0 => json!({"pattern": format!("g{n}:*")}),
        _ => json!({"tags": [format!("t{n}")]}),
    };
    let selectors: Vec<Value> = (0..40).map(selector).collect();
    let invalidations =
        selectors.iter().enumerate().map(|(n, body)| jobs[n % 2].api.post("/api/cache/invalidate", body));
    for (n, response) in join_all(invalidations).await.iter().enumerate() {
        assert_eq!(response.ok()["deleted_count"], size(n), "{}", selectors[n]);
        if size(n) > 0 {
            let expected =
                json!([jobs[n % 2].name, selectors[n].get("tags").unwrap_or(&json!([])), selectors[n]["pattern"]]);
            assert_eq!(removal(&site.admin, &format!("g{n}:0"), &["caller", "tags", "pattern"]).await, expected);
        }
    }
}

#[tokio::test]
async fn a_misspelt_tag_is_found_in_one_step_through_any_router() {
    let site = TwoRouters::start(1).await;
    let (job, other) = (site.application("job", json!({})).await, site.application("other", json!({})).await);
    let invalidate = async |api: &Api, body: Value| api.post("/api/cache/invalidate", &body).await.ok();
    job.api.post("/api/cache/set", &json!({"key": "page", "value": 1, "metadata": {"tags": ["product:7"]}})).await.ok();
    invalidate(&job.api, json!({"tags": ["prodcut:7"]})).await;
    // Neither a busy application nor another tenant pushes it out.
    let tenant = other.api.in_namespace("tenant");
    for _ in 0..30 {
        for api in [&other.api, &tenant] {
            api.set("old:1", json!(1)).await;
            api.post("/api/cache/clear?pattern=old:*", &json!({})).await.ok();
        }
        invalidate(&tenant, json!({"tags": ["nothing"]})).await;
    }
    let found = why(&site.admin, "page").await;
    assert_eq!(found["item"]["tags"], json!(["product:7"]));
    let rows = columns(&found["invalidations"], &["caller", "tags", "pattern", "deleted_count"]);
    let (misspelt, rows) = (json!([job.name, ["prodcut:7"], null, 0]), rows.as_array().expect("a list"));
    assert_eq!((rows.len(), &rows[0], &rows[19]), (20, &json!([other.name, [], "old:*", 1]), &misspelt));

    let own = why(&job.api, "page").await;
    assert_eq!(columns(&own["invalidations"], &["caller", "tags", "pattern", "deleted_count"]), json!([misspelt]));
    let said = Shell::new().run(&job.api, &format!("--api-key {FIRST_KEY} why page"), 0).await;
    assert_says(&said, &["product:7", "prodcut:7", "old:*"]);
}
