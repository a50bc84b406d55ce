//! Tests that a warm-up's items are admitted, that its evictions are reported, and that it revives nothing.

use futures_util::future::join;
use reqwest::Method;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    wait,
};
use serde_json::{Map, Value, json};

use crate::{
    backup::{Shell, assert_says},
    small::{small, with_files},
};

/// The number of key groups that are removed one after the other, and of the keys in each.
const GROUPS: usize = 30;
/// The number of keys that stay in the source.
const KEPT: usize = 300;

fn keys(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{prefix}:{n}")).collect()
}

fn map(prefix: &str, count: usize) -> Value {
    Map::from_iter(keys(prefix, count).into_iter().map(|key| (key, json!(1)))).into()
}

/// Stores items whose tag is their prefix.
async fn store(api: &Api, backend: &str, prefix: &str, count: usize) {
    let item = |key| json!({"key": key, "value": 1, "backend": backend, "metadata": {"tags": [prefix]}});
    let items = keys(prefix, count).into_iter().map(item).collect();
    assert_eq!(api.post("/api/cache/set-batch", &items).await.ok()["successful_count"], count);
}

async fn count(api: &Api, pattern: &str) -> usize {
    let listed = api.get(&format!("/api/cache/keys?offset=0&limit=1&pattern={pattern}")).await.ok();
    listed["total_keys"].as_u64().expect("a number") as usize
}

/// Copies all files into memory, and returns the summary.
async fn copy(api: &Api) -> Value {
    let response = api.send(api.request(Method::POST, "/api/cache/warm/file")).await;
    serde_json::from_str(response.text.lines().last().expect("a line")).expect("JSON")
}

#[tokio::test]
async fn full_nodes_admit_warmed_items_under_every_policy() {
    let cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
    cluster.settled().await;
    for strategy in ["lru", "lfu", "fifo", "ttl", "sieve", "s3fifo", "w_tinylfu", "gdsf"] {
        let api = cluster.api().in_namespace(strategy);
        api.patch("/api/cache/config", &json!({"strategy": strategy, "max_items": 600})).await.ok();
        store(&api, "file", "copied", 50).await;
        store(&api, "memory", "old", 900).await;
        // The evictions for a batch can leave room to spare, which single writes fill.
        for key in &keys("old", 1_000)[900..] {
            api.set(key, json!(1)).await;
        }
        for _ in 0..3 {
            api.post("/api/cache/get-batch", &json!(keys("old", 1_000))).await.ok();
        }
        let sent = api.post("/api/cache/warm", &map("sent", 50)).await.ok();
        for summary in [sent, copy(&api).await] {
            assert!(summary["evicted_count"].as_u64() > Some(0), "{strategy}: {summary}");
        }
        assert_eq!([count(&api, "sent:*").await, count(&api, "copied:*").await], [50, 50], "{strategy}");
    }
}

#[tokio::test]
async fn a_warm_up_reports_its_evictions_only_if_it_has_some() {
    let (cluster, shell) = (Cluster::start_with(with_files()).await, Shell::new());
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 100})).await.ok();
    let fits = api.post("/api/cache/warm", &map("a", 100)).await.ok();
    assert_eq!((&fits["message"], &fits["evicted_count"]), (&json!("Stored 100 of 100 items"), &json!(0)));
    let evicts = api.post("/api/cache/warm", &map("b", 30)).await.ok();
    assert_eq!((&evicts["evicted_count"], &evicts["evicted_by"]), (&json!(30), &json!("max_items")));
    assert_says(&evicts["message"].to_string(), &["30 were evicted", "max_items is 100"]);

    std::fs::write(shell.path("items.json"), map("c", 70).to_string()).expect("a file");
    store(&api, "file", "d", 40).await;
    for (line, evicted) in [("warm items.json", "70"), ("warm --from file", "40")] {
        let said = shell.run(&api, line, 0).await;
        assert!(said.lines().any(|line| line.contains(evicted) && line.contains("evicted")), "{said}");
    }
}

#[tokio::test]
async fn a_warm_up_fails_for_exactly_those_of_its_items_that_do_not_fit() {
    let (cluster, shell) = (Cluster::start_with(with_files()).await, Shell::new());
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"backend": "memory", "max_items": 700})).await.ok();
    let sent = api.post("/api/cache/warm", &map("sent", 900)).await.ok();
    assert_eq!((&sent["successful_count"], &sent["failed_count"]), (&json!(700), &json!(200)));
    for result in sent["results"].as_array().expect("a list").iter().step_by(20) {
        let is_there = api.value(result["key"].as_str().expect("a key")).await.is_some();
        assert_eq!(result["error"]["code"].as_str(), (!is_there).then_some("quota_exceeded"), "{result}");
    }

    // Each request of the command fits on its own.
    std::fs::write(shell.path("many.json"), map("many", 1_100).to_string()).expect("a file");
    store(&api, "file", "copied", 900).await;
    for (line, words) in [
        ("warm many.json", ["700 of 1100", "400 items could not be stored"]),
        ("warm --from file", ["700 of 900", "200 items could not be stored"]),
    ] {
        let said = shell.run(&api, line, 1).await;
        assert_says(&said, &[words[0], words[1], "does not fit"]);
    }

    std::fs::write(shell.path("fitting.json"), map("fitting", 700).to_string()).expect("a file");
    assert_says(&shell.run(&api, "warm fitting.json", 0).await, &["700 of 700"]);
}

/// Full replicas make their primaries evict a few of the newest items.
#[tokio::test]
async fn a_warm_up_of_full_replicas_counts_only_the_items_that_stay() {
    let cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
    cluster.settled().await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"backend": "memory", "max_items": 1_200})).await.ok();
    store(&api, "file", "copied", 1_000).await;
    for prefix in ["old", "older"] {
        store(&api, "memory", prefix, 1_000).await;
    }
    let sent = api.post("/api/cache/warm", &map("sent", 1_000)).await.ok();
    assert_eq!(sent["successful_count"], count(&api, "sent:*").await);
    let copied = copy(&api).await;
    assert_eq!(copied["successful_count"], count(&api, "copied:*").await, "{copied}");
}

#[tokio::test]
async fn a_warmed_item_that_has_expired_or_was_removed_has_still_fit() {
    let cluster = Cluster::start_with(with_files()).await;
    let api = cluster.api();
    api.patch("/api/cache/config", &json!({"max_items": 4})).await.ok();
    api.post("/api/cache/warm", &json!({"evicted": 1})).await.ok();
    api.post("/api/cache/warm", &json!({"kept": 1, "deleted": 1, "invalidated": 1})).await.ok();
    api.post("/api/cache/warm?ttl=1", &json!({"expired": 1})).await.ok();
    api.post("/api/cache/delete-batch", &json!(["deleted"])).await.ok();
    api.post("/api/cache/invalidate", &json!({"pattern": "inv*"})).await.ok();
    wait::until("the expiry", async || api.value("expired").await.is_none().then_some(())).await;
    let keys = json!(["evicted", "kept", "", "deleted", "invalidated", "expired"]);
    let checked = api.post("/api/cache/warm-check", &keys).await.ok();
    let codes: Vec<_> =
        checked["results"].as_array().expect("a list").iter().map(|one| &one["error"]["code"]).collect();
    assert_eq!(json!(codes), json!(["quota_exceeded", null, "validation_error", null, null, null]), "{checked}");
}

/// Removes one group of keys from both backends, in one of the three ways.
async fn remove(api: &Api, way: &str, prefix: &str) {
    match way {
        "tags" => drop(api.post("/api/cache/invalidate", &json!({"tags": [prefix]})).await.ok()),
        "pattern" => drop(api.post("/api/cache/invalidate", &json!({"pattern": format!("{prefix}:*")})).await.ok()),
        _ => {
            for backend in ["file", "memory"] {
                let path = format!("/api/cache/delete-batch?backend={backend}");
                assert_eq!(api.post(&path, &json!(keys(prefix, GROUPS))).await.ok()["failed_count"], 0);
            }
        }
    }
}

/// Every batch of the copy has keys of all groups, so each removal races with one.
#[tokio::test]
async fn removals_through_another_router_stay_in_effect_and_the_other_items_are_copied() {
    let mut cluster = Cluster::start_with(Options { nodes: 3, ..with_files() }).await;
    let routers = [cluster.api(), cluster.start_router().await];
    for way in ["tags", "pattern", "keys"] {
        let ([api, other], groups) = (routers.each_ref().map(|api| api.in_namespace(way)), keys("gone", GROUPS));
        store(&api, "file", "kept", KEPT).await;
        for prefix in &groups {
            store(&api, "file", prefix, GROUPS).await;
        }
        let removals = async {
            for prefix in &groups {
                remove(&other, way, prefix).await;
            }
        };
        let (summary, ()) = join(copy(&api), removals).await;
        assert_eq!((&summary["success"], &summary["failed_count"]), (&json!(true), &json!(0)), "{summary}");
        assert_eq!([count(&api, "gone:*").await, count(&api, "kept:*").await], [0, KEPT], "{way}");
        let leases = api.post("/api/cache/get-batch?lease=1", &json!(keys(&groups[1], GROUPS))).await.ok();
        let results = leases["results"].as_array().expect("a list");
        assert!(results.iter().all(|one| one["result"]["token"].is_string()), "a claim is left: {leases}");
    }
}

#[tokio::test]
async fn a_copy_outlives_a_node() {
    let router = |router: &mut ringhold_router::Options| router.request_timeout = std::time::Duration::from_secs(20);
    let options = Options { backends: with_files().backends, router, ..Options::for_faults() };
    let mut cluster = Cluster::start_with(options).await;
    cluster.settled().await;
    let (api, victim) = (cluster.api(), cluster.follower().await);
    for prefix in ["a", "b", "c"] {
        store(&api, "file", prefix, 700).await;
    }
    let kill = async {
        wait::until("the first copies", async || (count(&api, "*").await != 0).then_some(())).await;
        cluster.nodes[victim].kill();
    };
    let (summary, ()) = join(copy(&api), kill).await;
    assert_eq!((&summary["success"], &summary["failed_count"]), (&json!(true), &json!(0)), "{summary}");
    assert_eq!(count(&api, "*").await, 2_100, "{summary}");
}

#[tokio::test]
async fn a_batch_is_warmed_with_its_tags_past_the_popular_items_of_a_full_cache() {
    let (_cluster, api) = small(100).await;
    api.patch("/api/cache/config", &json!({"strategy": "w_tinylfu"})).await.ok();
    let popular = || (0..100).map(|number| format!("popular{number}"));
    api.post("/api/cache/warm", &popular().map(|key| (key, 1)).collect()).await.ok();
    api.post("/api/cache/get-batch", &popular().cycle().take(500).collect()).await.ok();
    let item = |number| json!({"key": format!("page{number}"), "value": 1, "metadata": {"tags": ["pages"]}});
    let strays =
        [json!({"key": "a", "value": 1, "backend": "file"}), json!({"key": "b", "value": 1, "namespace": "other"})];
    let warmed = api.post("/api/cache/warm-batch", &(0..10).map(item).chain(strays).collect()).await.ok();
    assert_eq!(
        json!([warmed["successful_count"], warmed["failed_count"], warmed["evicted_count"]]),
        json!([10, 2, 10])
    );
    assert_eq!(api.post("/api/cache/invalidate", &json!({"tags": ["pages"]})).await.ok()["deleted_count"], 10);
}
