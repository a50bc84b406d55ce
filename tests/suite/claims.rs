//! Tests stampede protection: when many callers miss a key, only one gets the claim to load it.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{client::Api, cluster::Cluster, http, wait};
use serde_json::{Value, json};
use tokio_util::task::TaskTracker;

use super::access;
use crate::shared;

async fn get(api: &Api, key: &str, query: &str) -> Value {
    api.get(&format!("/api/cache/get/{key}?{query}")).await.ok()
}

/// Reads a missing key with `lease`, and returns the claim's token.
async fn claimed(api: &Api, key: &str) -> String {
    let response = get(api, key, "lease=60").await;
    assert_eq!(response["found"], false);
    response["token"].as_str().unwrap_or_else(|| panic!("{response}")).to_owned()
}

async fn set(api: &Api, key: &str, token: &str) -> u16 {
    let body = json!({"key": key, "value": "loaded", "if_version": token, "metadata": {"tags": ["loaded"]}});
    api.post("/api/cache/set", &body).await.status
}

#[tokio::test]
async fn a_hundred_callers_on_two_routers_cause_one_load() {
    callers_cause_one_load::<100>().await;
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn two_thousand_callers_on_two_routers_cause_one_load() {
    callers_cause_one_load::<2_000>().await;
}

async fn callers_cause_one_load<const CALLERS: usize>() {
    let mut cluster = Cluster::start().await;
    let other = cluster.start_router().await.base().trim_start_matches("http://").parse().expect("an address");
    let addresses = [cluster.router_address(), other];
    let (loads, retries) = (Arc::new(AtomicUsize::new(0)), AtomicUsize::new(0));
    let call = async |n: usize| {
        let address = addresses[n % 2];
        let mut connection = http::Connection::open(address).await.expect("the router accepts");
        // On a saturated machine, so many callers overload the cluster. Like the client libraries, they then retry.
        let mut send = async |request: &[u8]| loop {
            let response = connection.call(request).await.expect("an answer");
            if !matches!(response.status, 503 | 504) {
                break serde_json::from_slice::<Value>(&response.body).expect("the response is JSON");
            }
            assert!(retries.fetch_add(1, SeqCst) < CALLERS, "{}", String::from_utf8_lossy(&response.body));
            tokio::time::sleep(Duration::from_secs(1)).await;
        };
        // The read is strict, because a hedged read would also count as a miss at the replica.
        let response = send(&http::bare("GET", "/api/cache/get/popular?lease=30&wait=30000&consistency=strict")).await;
        if response["found"] == true {
            return response["cache_item"]["value"].clone();
        }
        assert!(response["token"].is_string(), "{response}");
        loads.fetch_add(1, SeqCst);
        // Simulate the time that it takes to compute the value.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let body = json!({"key": "popular", "value": "dear", "if_version": response["token"]}).to_string();
        assert_eq!(send(&http::json("POST", "/api/cache/set", &body)).await["success"], true);
        json!("dear")
    };
    let answers = join_all((0..CALLERS).map(call)).await;
    assert_eq!(loads.load(SeqCst), 1);
    assert!(answers.iter().all(|response| response == "dear"));
    let stats = cluster.api().get("/api/cache/stats").await.ok();
    let requests = CALLERS + retries.into_inner();
    assert!(stats["raw_stats"]["misses"].as_u64() <= Some(requests as u64), "nobody asks again and again: {stats}");
}

#[tokio::test]
async fn a_loader_that_dies_gives_way_when_its_lease_ends() {
    let api = shared::api();
    let begin = Instant::now();
    let dead = get(&api, "a", "lease=1").await["token"].as_str().expect("a token").to_owned();
    let next = get(&api, "a", "lease=60&wait=30000").await;
    assert!(begin.elapsed() >= Duration::from_secs(1));
    let token = next["token"].as_str().unwrap_or_else(|| panic!("{next}"));
    assert_eq!(set(&api, "a", &dead).await, 409);
    assert_eq!(set(&api, "a", token).await, 200);
}

#[tokio::test]
async fn who_waits_too_long_is_told_so() {
    let api = shared::api();
    claimed(&api, "a").await;
    for wait in ["", "&wait=0", "&wait=200"] {
        let response = get(&api, "a", &format!("lease=60{wait}")).await;
        assert_eq!((&response["found"], &response["token"]), (&json!(false), &Value::Null));
        assert_eq!(response["message"], "No such key: another caller loads it");
    }
    assert_eq!(get(&api, "a", "").await.get("token"), None, "who does not ask for a lease is not told");
    assert_eq!(api.get("/api/cache/get/a?wait=5").await.validation_errors(), ["value_error query.wait"]);
}

#[tokio::test]
async fn what_was_removed_meanwhile_does_not_come_back() {
    for change in ["set", "delete", "pattern", "tag", "clear", "all"] {
        let api = shared::api();
        let token = claimed(&api, "a:1").await;
        let waits = TaskTracker::new().spawn({
            let api = api.clone();
            async move { get(&api, "a:1", "lease=60&wait=30000").await }
        });
        match change {
            "set" => drop(api.set("a:1", json!("newer")).await),
            "delete" => assert_eq!(api.delete("/api/cache/delete/a:1").await.ok()["found"], false),
            "pattern" => drop(api.post("/api/cache/invalidate", &json!({"pattern": "a:*"})).await.ok()),
            "tag" => drop(api.post("/api/cache/invalidate", &json!({"tags": ["loaded"]})).await.ok()),
            "clear" => drop(api.post("/api/cache/clear?pattern=a:1", &Value::Null).await.ok()),
            _ => drop(api.post("/api/cache/clear", &Value::Null).await.ok()),
        }
        assert_eq!(set(&api, "a:1", &token).await, 409, "{change}");
        if change == "tag" {
            // Invalidating a tag makes the claim's token invalid only for values with that tag, so it can still store
            // an untagged value.
            let body = json!({"key": "a:1", "value": 1, "if_version": token});
            api.post("/api/cache/set", &body).await.ok();
        }
        let next = waits.await.expect("no panic");
        let is_there = matches!(change, "set" | "tag");
        assert_eq!((next["found"] == true, next["token"].is_string()), (is_there, !is_there), "{change}: {next}");
    }
}

#[tokio::test]
async fn a_loader_that_fails_makes_way_at_once() {
    let api = shared::api();
    let token = claimed(&api, "a").await;
    let give_up = api.request(Method::DELETE, "/api/cache/delete/a").header("If-Match", format!("\"{token}\""));
    assert_eq!(api.send(give_up.try_clone().expect("no body")).await.ok()["found"], false);
    claimed(&api, "a").await;
    assert_eq!(api.send(give_up).await.status, 412);
}

#[tokio::test]
async fn a_batch_has_a_token_for_each_key_that_is_its_to_load() {
    let api = shared::api();
    api.set("a", json!(1)).await;
    let other = claimed(&api, "b").await;
    let batch = async |keys: &[&str], query: &str| {
        api.post(&format!("/api/cache/get-batch?{query}"), &json!(keys)).await.ok()["results"].clone()
    };
    let begin = Instant::now();
    let results = batch(&["a", "b", "c", "", "d"], "lease=60&wait=60000").await;
    assert!(begin.elapsed() < Duration::from_secs(30), "who has something to load does not wait");
    assert_eq!(results[0]["result"]["cache_item"]["value"], 1);
    assert_eq!((&results[1]["result"]["found"], &results[1]["result"]["token"]), (&json!(false), &Value::Null));
    assert_eq!(results[3]["success"], false);
    for (at, key) in [(2, "c"), (4, "d")] {
        assert_eq!(set(&api, key, results[at]["result"]["token"].as_str().expect("a token")).await, 200);
    }
    let (results, status) = tokio::join!(batch(&["b", "c"], "lease=60&wait=60000"), set(&api, "b", &other));
    assert_eq!(status, 200);
    assert!([0, 1].iter().all(|at| results[at]["result"]["cache_item"]["value"] == "loaded"), "{results}");
}

#[tokio::test]
async fn a_router_that_stops_keeps_nobody_waiting() {
    let mut cluster = Cluster::start().await;
    let other = cluster.start_router().await;
    assert!(get(&other, "a", "lease=60&consistency=strict").await["token"].is_string());
    let misses = async || other.get("/api/cache/stats").await.ok()["raw_stats"]["misses"].as_u64();
    let (api, misses_before) = (cluster.api(), misses().await);
    let waits = TaskTracker::new().spawn(async move { get(&api, "a", "lease=60&wait=60000").await });
    wait::until("the caller to wait", async || (misses().await > misses_before).then_some(())).await;
    cluster.stop_router();
    assert_eq!(waits.await.expect("it is answered")["token"], Value::Null);
}

#[tokio::test]
async fn only_who_may_write_gets_a_lease() {
    let cluster = access::guarded().await;
    let admin = access::admin(&cluster);
    let (_, reader) = access::made(&admin, json!({"scopes": ["read"]})).await;
    let (_, bound) = access::made(&admin, json!({"scopes": ["read", "write"], "key_patterns": ["a:*"]})).await;
    let reader = cluster.api().with_key(&reader);
    get(&reader, "a:1", "").await;
    for path in ["/api/cache/get/a:1?lease=5", "/api/cache/get-batch?lease=5"] {
        let method = if path.contains("batch") { Method::POST } else { Method::GET };
        reader.send(reader.request(method, path).json(&json!(["a:1"]))).await.refused(403, "forbidden");
    }
    let bound = cluster.api().with_key(&bound);
    claimed(&bound, "a:1").await;
    let results = bound.post("/api/cache/get-batch?lease=5", &json!(["b", "a:2"])).await.ok()["results"].clone();
    assert_eq!(results[0]["error"]["code"], "forbidden");
    assert!(results[1]["result"]["token"].is_string(), "{results}");
}

#[tokio::test]
async fn a_stale_item_is_used_while_one_caller_loads_it_anew() {
    let api = shared::api();
    let item = |ttl: u64| json!({"key": "a", "value": "old", "ttl": ttl, "stale_ttl": 600});
    api.post("/api/cache/set", &item(600)).await.ok();
    assert_eq!(get(&api, "a", "stale=true").await.get("stale"), None, "it is fresh");
    assert_eq!(api.post("/api/cache/set", &item(1)).await.ok()["ttl"], 1);
    wait::until("its time to end", async || api.strict_value("a").await.is_none().then_some(())).await;
    // Use strict reads, because at a replica the TTL ends later by the replication delay.
    let stale = "stale=true&consistency=strict";
    let loading = format!("{stale}&lease=60&wait=60000");
    let loader = get(&api, "a", &loading).await;
    let token = loader["token"].as_str().unwrap_or_else(|| panic!("{loader}"));
    for response in [&loader, &get(&api, "a", &loading).await, &get(&api, "a", stale).await] {
        assert_eq!((&response["stale"], &response["cache_item"]["value"]), (&json!(true), &json!("old")));
        assert_eq!(response["cache_item"]["ttl"], 0);
    }
    assert_eq!(
        api.get(&format!("/api/cache/get/a?{stale}")).await.header("cache-status"),
        Some("Ringhold; hit; ttl=-1; detail=stale")
    );
    let batch = api.post(&format!("/api/cache/get-batch?{stale}"), &json!(["a", "b"])).await.ok()["results"].clone();
    assert_eq!((&batch[0]["result"]["stale"], &batch[1]["result"]["found"]), (&json!(true), &json!(false)));
    assert_eq!(api.get("/api/cache/keys").await.ok()["total_keys"], 0);
    assert_eq!(set(&api, "a", token).await, 200);
    assert_eq!(api.value("a").await, Some(json!("loaded")));
}

#[tokio::test]
async fn a_popular_item_is_loaded_anew_before_it_ends() {
    let api = shared::api();
    api.post("/api/cache/set", &json!({"key": "a", "value": 1, "ttl": 60})).await.ok();
    for query in ["lease=60&early=5", "lease=60"] {
        assert_eq!(get(&api, "a", query).await.get("token"), None, "there is time");
    }
    // Each read has a chance of about one in ten of getting the claim for an early refresh.
    let answers = join_all((0..400).map(|_| get(&api, "a", "lease=60&early=60"))).await;
    let tokens: Vec<&str> = answers.iter().filter_map(|response| response["token"].as_str()).collect();
    assert!(answers.iter().all(|response| response["found"] == true));
    assert_eq!(tokens.len(), 1);
    assert_eq!(set(&api, "a", tokens[0]).await, 200);
}

#[tokio::test]
async fn items_that_were_stored_together_end_at_different_times() {
    let api = shared::api();
    let item = |n: usize| json!({"key": format!("k{n}"), "value": n, "ttl": 600, "ttl_jitter": 300});
    let items: Vec<Value> = (0..100).map(item).collect();
    let results = api.post("/api/cache/set-batch", &json!(items)).await.ok()["results"].clone();
    let ttl = |result: &Value| result["result"]["ttl"].as_u64().expect("it expires");
    let ttls: BTreeSet<u64> = results.as_array().expect("a list").iter().map(ttl).collect();
    assert!(ttls.len() > 50 && ttls.iter().all(|ttl| (300..=600).contains(ttl)), "{ttls:?}");
    for ttl in [Value::Null, json!(0)] {
        let refused = api.post("/api/cache/set", &json!({"key": "a", "value": 1, "ttl": ttl, "ttl_jitter": 5})).await;
        assert_eq!(refused.validation_errors(), ["value_error body.ttl_jitter"]);
    }
}

#[tokio::test]
async fn answers_say_in_the_words_of_http_what_the_cache_knows() {
    let api = shared::api();
    let missing = api.get("/api/cache/get/a").await;
    assert_eq!((missing.header("cache-status"), missing.header("age")), (Some("Ringhold; fwd=miss"), None));
    api.post("/api/cache/set", &json!({"key": "a", "value": 1, "ttl": 0})).await.ok();
    assert_eq!(api.get("/api/cache/get/a").await.header("cache-status"), Some("Ringhold; hit"));
    api.post("/api/cache/set", &json!({"key": "a", "value": 1, "ttl": 900})).await.ok();
    let there = api.get("/api/cache/get/a").await;
    let left =
        there.header("cache-status").and_then(|status| status.strip_prefix("Ringhold; hit; ttl=")).expect("a hit");
    assert!(left.parse::<u64>().is_ok_and(|left| (800..=900).contains(&left)), "{left}");
    assert!(there.header("age").and_then(|age| age.parse::<u64>().ok()).is_some_and(|age| age < 100));
    assert_eq!(there.header("cache-control"), Some("no-store"));
}
