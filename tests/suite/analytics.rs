//! Tests the analytics endpoints, which report how the cache is used and what it holds.

use std::collections::BTreeMap;

use reqwest::Method;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
    wait,
};
use serde_json::{Value, json};

use crate::{backup::Shell, shared, small::with_files};

async fn analytics(api: &Api, topic: &str) -> Value {
    let response = api.get(&format!("/api/cache/analytics/{topic}")).await;
    assert_eq!(response.header("x-cache-coverage"), Some("3/3"));
    let body = response.ok();
    assert_eq!(body["complete"], true);
    assert!(body["merging"].as_object().is_some_and(|merging| !merging.is_empty()));
    body
}

fn sum(rows: &Value, name: &str) -> u64 {
    rows.as_array().expect("a list").iter().map(|row| row[name].as_u64().expect("a number")).sum()
}

fn row<'a>(rows: &'a Value, name: &str, is: &Value) -> &'a Value {
    let mut rows = rows.as_array().expect("a list").iter();
    rows.find(|row| row[name] == *is).unwrap_or_else(|| panic!("no {name} {is}"))
}

async fn fill(api: &Api) {
    let prefixes = ["user:", "order:", ""];
    let items = (0..300).map(|n| json!({"key": format!("{}{n}", prefixes[n % 3]), "value": n, "ttl": n % 2 * 30}));
    api.post("/api/cache/set-batch", &json!(items.collect::<Vec<_>>())).await.ok();
}

#[tokio::test]
async fn a_hot_key_is_found_with_its_count_within_the_bounds() {
    let api = shared::api();
    fill(&api).await;
    for _ in 0..40 {
        api.strict_value("user:6").await;
    }
    let body = analytics(&api, "hot-keys?limit=3").await;
    let keys = body["hot_keys"].as_array().expect("a list");
    assert_eq!((keys.len(), &keys[0]["key"], &body["limit"]), (3, &json!("user:6"), &json!(3)));
    let (count, error) = (keys[0]["count"].as_u64().unwrap(), keys[0]["error"].as_u64().unwrap());
    assert!(count <= 41 && 41 <= count + error, "{body}");
    assert!(count > body["unlisted_max"].as_u64().unwrap());
    api.delete("/api/cache/delete/user:6").await.ok();
    let body = analytics(&api, "hot-keys").await;
    assert_eq!(body["hot_keys"][0]["key"], "user:6", "a key that is gone has still been hot");
    let unknown = analytics(&shared::api(), "hot-keys").await;
    assert_eq!(unknown["hot_keys"], json!([]), "tenants see nothing of each other");
}

#[tokio::test]
async fn use_is_told_by_prefix_and_over_time() {
    let api = shared::api();
    fill(&api).await;
    for n in 0..20 {
        api.strict_value(&format!("user:{}", n * 3)).await;
        api.strict_value(&format!("gone:{n}")).await;
    }
    let body = analytics(&api, "access-patterns").await;
    let counts = |prefix: Value| {
        let row = row(&body["prefixes"], "prefix", &prefix);
        ["operations", "hits", "misses", "writes"].map(|name| row[name].as_u64().expect("a number"))
    };
    assert_eq!(counts(json!("user")), [120, 20, 0, 100]);
    assert_eq!(counts(json!("gone")), [20, 0, 20, 0]);
    assert_eq!(counts(Value::Null), [100, 0, 0, 100]);
    assert_eq!(row(&body["prefixes"], "prefix", &json!("user"))["hit_rate"], 100.0);
    assert_eq!(sum(&body["prefixes"], "operations") + body["other_prefixes"]["operations"].as_u64().unwrap(), 340);
    let minutes = &body["minutes"];
    assert_eq!(minutes.as_array().map(Vec::len), Some(60));
    assert_eq!((sum(minutes, "operations"), sum(minutes, "hits"), sum(minutes, "misses")), (340, 20, 20));
    assert_eq!((sum(minutes, "sets"), sum(minutes, "evictions")), (300, 0));
    let now = &minutes[59];
    assert_eq!(now["total_items"], 300);
    assert!(now["fullest_node"]["memory_usage"].as_u64() > Some(0), "{now}");
    assert!(minutes.as_array().is_some_and(|all| all.iter().any(|minute| minute["latency_us"]["p99"].is_u64())));
    wait::until("the rate of the last minute", async || {
        let body = analytics(&api, "access-patterns?limit=1").await;
        assert_eq!(body["prefixes"].as_array().map(Vec::len), Some(1));
        (body["operations_per_second"]["15m"].as_f64() > Some(0.3)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn evictions_are_told_by_cause() {
    let api = shared::api();
    api.patch("/api/cache/config", &json!({"max_items": 10})).await.ok();
    fill(&api).await;
    let (body, stats) = (analytics(&api, "access-patterns").await, api.get("/api/cache/stats").await.ok());
    let causes = body["evictions"].as_object().expect("an object");
    let all: u64 = causes.values().map(|count| count.as_u64().expect("a number")).sum();
    assert_eq!(Some(all), stats["raw_stats"]["evictions"].as_u64());
    assert!(causes["max_items"].as_u64() >= Some(200) && causes["max_memory"] == 0, "{body}");
}

#[tokio::test]
async fn memory_and_times_to_live_add_up_to_the_statistics() {
    let api = shared::api();
    fill(&api).await;
    api.set("text", json!("a text")).await;
    let stats = api.get("/api/cache/stats").await.ok();
    let (items, bytes) = (&stats["statistics"]["total_items"], &stats["statistics"]["total_memory_usage"]);
    let memory = analytics(&api, "memory").await;
    let ttl = analytics(&api, "ttl").await;
    for body in [&memory, &ttl] {
        assert_eq!((&body["total_items"], &body["total_memory_usage"]), (items, bytes));
        assert_eq!((&body["items_looked_at"], &body["is_sample"]), (items, &json!(false)));
    }
    for rows in ["data_types", "prefixes"] {
        assert_eq!(json!(sum(&memory[rows], "items")), *items, "{rows}");
        assert_eq!(json!(sum(&memory[rows], "bytes")), *bytes, "{rows}");
    }
    assert_eq!(row(&memory["data_types"], "data_type", &json!("number"))["items"], 300);
    assert_eq!(row(&memory["prefixes"], "prefix", &json!("order"))["items"], 100);
    assert_eq!(row(&memory["prefixes"], "prefix", &Value::Null)["items"], 101);
    assert_eq!(row(&ttl["buckets"], "within_seconds", &json!(60))["items"], 150);
    assert_eq!(row(&ttl["buckets"], "within_seconds", &json!(3_600))["items"], 1, "the default");
    assert_eq!(ttl["never"]["items"], 150);
    assert_eq!(json!(sum(&ttl["buckets"], "bytes") + ttl["never"]["bytes"].as_u64().unwrap()), *bytes);
}

#[tokio::test]
async fn a_pattern_tells_the_families_below_one_prefix_apart() {
    let name = shared::namespace();
    let api = shared::calm().api().in_namespace(&name);
    for key in ["shop:user:1", "shop:user:2", "shop:cart:1", "shop:banner", "blog:user:1"] {
        api.set(key, json!(1)).await;
    }
    let memory = analytics(&api, "memory?pattern=shop:*").await;
    let items =
        ["shop:user", "shop:cart", "shop"].map(|name| &row(&memory["prefixes"], "prefix", &json!(name))["items"]);
    assert_eq!(json!([items, memory["total_items"]]), json!([[2, 1, 1], 4]));
    assert_eq!(analytics(&api, "ttl?pattern=*:user:*").await["total_items"], 3);
    assert_eq!(analytics(&api, "ttl?pattern=").await["total_items"], 5);
    let largest = api.get("/api/cache/analytics/largest-keys?pattern=shop:cart:*").await.text;
    assert!(largest.contains("shop:cart:1") && !largest.contains("user"), "{largest}");
    let said = Shell::new().run(&api, &format!("analytics memory --pattern shop:* -n {name}"), 0).await;
    assert!(said.contains("shop:cart") && !said.contains("blog"), "{said}");
    let too_long = format!("/api/cache/analytics/memory?pattern={}", "a".repeat(5_000));
    api.get(&too_long).await.refused(422, "validation_error");
}

#[tokio::test]
async fn backends_tell_their_work_and_how_long_it_took() {
    let api = shared::api();
    fill(&api).await;
    for n in 0..10 {
        api.strict_value(&format!("user:{}", n * 3)).await;
    }
    let body = analytics(&api, "backends").await;
    let memory = row(&body["backends"], "backend", &json!("memory"));
    assert_eq!((&memory["total_items"], &memory["is_default"]), (&json!(300), &json!(true)));
    let get = &memory["operations"]["get"];
    assert_eq!((&get["count"], &memory["errors"]["failed"]), (&json!(10), &json!(0)));
    let times: Vec<_> =
        ["p50_us", "p90_us", "p99_us", "p999_us", "max_us"].map(|name| get[name].as_u64().unwrap()).into();
    assert!(times.is_sorted() && get["mean_us"].as_f64().unwrap() <= times[4] as f64, "{get}");
    assert!((1..=3).contains(&memory["operations"]["batch"]["count"].as_u64().unwrap()), "{memory}");
}

#[tokio::test]
async fn limits_and_backends_are_checked() {
    let api = shared::api();
    for query in ["hot-keys?limit=0", "hot-keys?limit=501", "memory?limit=257", "ttl?backend=mongo", "memory?limit=x"] {
        api.get(&format!("/api/cache/analytics/{query}")).await.refused(422, "validation_error");
    }
    api.get("/api/cache/analytics/nothing").await.refused(404, "not_found");
}

#[tokio::test]
async fn what_a_dead_node_counted_is_missing_and_the_rest_says_so() {
    let mut cluster = Cluster::start_with(Options::for_faults()).await;
    let api = cluster.api();
    fill(&api).await;
    let before = api.get("/api/cache/analytics/memory").await.ok();
    let stopped = (cluster.leader().await + 1) % 3;
    cluster.nodes[stopped].kill();
    let after = wait::until("the others serve all ranges", async || {
        let body = api.get("/api/cache/analytics/memory").await.ok();
        (body["complete"] == true).then_some(body)
    })
    .await;
    for name in ["total_items", "total_memory_usage", "data_types", "prefixes"] {
        assert_eq!(after[name], before[name], "{name}: copies became primaries");
    }
    let used = api.get("/api/cache/analytics/access-patterns").await;
    let writes: u64 = sum(&used.ok()["prefixes"], "writes");
    assert!((100..300).contains(&writes), "what two of three nodes counted: {writes}");
    assert_eq!(used.header("x-cache-coverage"), Some("2/3"));
}

async fn hot_keys(api: &Api) -> BTreeMap<String, u64> {
    let report = api.get("/api/cache/analytics/hot-keys").await.ok();
    let count = |key: &Value| Some((key["key"].as_str()?.to_owned(), key["count"].as_u64()?));
    report["hot_keys"].as_array().expect("a list").iter().filter_map(count).collect()
}

#[tokio::test]
async fn keys_that_miss_or_are_refused_are_hot() {
    for strategy in ["lru", "write_through"] {
        let cluster = Cluster::start_with(with_files()).await;
        let (api, mut redis) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
        api.patch("/api/cache/config", &json!({"strategy": strategy})).await.ok();
        redis.pipeline("SET lock 1\nSET setnx 1\nSET rest 1").await;
        redis.pipeline(&"GET missing\nSET lock 2 NX\nSETNX setnx 2\n".repeat(50)).await;
        api.send(api.request(Method::PUT, "/api/namespaces/default/quota").json(&json!({"max_items": 3}))).await.ok();
        for _ in 0..50 {
            let refused = api.post("/api/cache/set", &json!({"key": "rest", "value": 2, "if_absent": true})).await;
            assert_eq!(refused.status, 409);
            api.post("/api/cache/touch/untouched", &json!({"ttl": 5})).await.ok();
            api.post("/api/cache/set", &json!({"key": "over", "value": 1})).await.refused(507, "quota_exceeded");
        }
        let expected = [("lock", 51), ("missing", 50), ("over", 50), ("rest", 51), ("setnx", 51), ("untouched", 50)];
        assert_eq!(hot_keys(&api).await, expected.map(|(key, count)| (key.to_owned(), count)).into(), "{strategy}");
    }
}

#[tokio::test]
async fn a_new_primary_counts_the_reads_of_a_hot_key_without_a_write() {
    let mut cluster = Cluster::start_with(Options::for_faults()).await;
    let api = cluster.api();
    api.set("sale", json!(1)).await;
    let primary = async || api.get("/api/cache/locate/sale").await.ok()["primary"].as_u64();
    let first = primary().await;
    let number = (0..3).find(|number| first == Some(cluster.id(*number).0)).unwrap();
    cluster.nodes[number].kill();
    wait::until("another primary", async || primary().await.filter(|next| Some(*next) != first)).await;
    for _ in 0..50 {
        api.strict_value("sale").await;
    }
    let hot = hot_keys(&api).await;
    assert!(hot.get("sale") >= Some(&50), "{hot:?}");
}

#[tokio::test]
async fn the_uses_of_a_key_at_two_primaries_add_up() {
    let cluster = Cluster::start_with(Options::for_faults()).await;
    let api = cluster.api();
    let read_all = async || {
        for (number, reads) in (0..12).map(|number| (number, 40 - number)) {
            api.post("/api/cache/get-batch?consistency=strict", &json!(vec![format!("k{number}"); reads])).await.ok();
        }
    };
    api.set("other", json!(1)).await;
    read_all().await;
    let drained = api.get("/api/cache/locate/k0").await.ok()["primary"].clone();
    api.post(&format!("/api/cluster/nodes/{drained}/drain"), &json!({})).await.ok();
    cluster.settled().await;
    read_all().await;
    for limit in [1, 3, 12] {
        let report = api.get(&format!("/api/cache/analytics/hot-keys?limit={limit}")).await.ok();
        for (key, uses) in (0..12).map(|number| (format!("k{number}"), 2 * (40 - number))) {
            let listed = report["hot_keys"].as_array().expect("a list").iter().find(|row| row["key"] == key);
            let most = listed
                .map_or(report["unlisted_max"].as_u64(), |row| Some(row["count"].as_u64()? + row["error"].as_u64()?));
            assert!(most >= Some(uses), "{key} was used {uses} times: {report}");
        }
    }
}
