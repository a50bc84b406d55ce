//! Checks that every setting takes effect in the real binary, both as an environment variable and as a flag.
//!
//! The same requests are sent to three clusters: one with the defaults, and two in which every setting is changed, once
//! through the environment and once through flags. [`flips`] lists the expected observations.

use std::{
    net::{TcpListener, TcpStream},
    time::{Duration, Instant},
};

use reqwest::Method;
use ringhold_harness::{
    client::{Api, Response},
    fleet::Fleet,
    wait,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::dev::Dev;

/// A setting, a non-default value for it, and the expected observations with the default and with that value.
struct Flip {
    name: &'static str,
    value: &'static str,
    default: Value,
    flipped: Value,
}

fn flip(name: &'static str, value: &'static str, default: Value, flipped: Value) -> Flip {
    Flip { name, value, default, flipped }
}

/// Returns the settings to test, in the same order as [`observe`].
fn flips() -> Vec<Flip> {
    let refused = |status: u16, code: &str| json!([200, status, code]);
    let served = || json!([200, 200, null]);
    vec![
        flip("HOST", "127.0.0.2", json!(["127.0.0.1", true]), json!(["127.0.0.2", false])),
        flip("CACHE_DEFAULT_TTL", "77", json!([3_600, 3_600]), json!([77, 77])),
        flip("CACHE_CLEANUP_INTERVAL", "1", json!(300), json!(1)),
        flip("CACHE_MAX_ITEMS", "5", json!([10_000, 10_000, 40]), json!([5, 5, 5])),
        flip("CACHE_MAX_MEMORY", "2000B", json!([104_857_600, 104_857_600, true]), json!([2_000, 2_000, false])),
        flip("CACHE_MAX_KEY_LENGTH", "20", served(), refused(422, "validation_error")),
        flip("CACHE_MAX_VALUE_SIZE", "500", served(), refused(413, "too_large")),
        flip("CACHE_MAX_BATCH_SIZE", "6", served(), refused(413, "too_large")),
        flip("CACHE_MAX_BODY_SIZE", "1100", served(), refused(413, "too_large")),
        flip("CACHE_MAX_TTL", "1000", served(), refused(422, "validation_error")),
        flip("ALLOWED_ORIGINS", "https://shop.example", json!([true, false]), json!([false, true])),
        flip("ALLOWED_HOSTS", "shop.example", json!([200, 403]), json!([200, 200])),
        flip("CACHE_STRICT_HOSTS", "true", json!([200, 200]), json!([200, 403])),
        flip("CACHE_PERFORMANCE_TRACKING", "false", json!([true, true]), json!([false, true])),
        flip("CACHE_METRICS_ENABLED", "false", json!([200, 200]), json!([404, 404])),
        flip("CACHE_CONSOLE_ENABLED", "false", json!(200), json!(404)),
        // Access logging is on by default in a router, but off by default in `ringhold dev`.
        flip("CACHE_ACCESS_LOG_ENABLED", "true", json!(false), json!(true)),
    ]
}

#[tokio::test]
async fn without_settings_the_defaults_are_in_force() {
    let expected: Vec<_> = flips().into_iter().map(|flip| (flip.name, flip.default)).collect();
    assert_eq!(observe(Dev::start(&["--nodes", "1"]).await).await, expected);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has loopback addresses besides 127.0.0.1")]
async fn every_setting_in_the_environment_has_its_effect() {
    let flips = flips();
    let environment: Vec<_> = flips.iter().map(|flip| (flip.name, flip.value)).collect();
    let dev = start(&[], &environment).await;
    let expected: Vec<_> = flips.into_iter().map(|flip| (flip.name, flip.flipped)).collect();
    assert_eq!(observe(dev).await, expected);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has loopback addresses besides 127.0.0.1")]
async fn every_setting_as_a_flag_has_its_effect() {
    let flips = flips();
    let flags: Vec<String> = flips.iter().map(|flip| flag(flip.name, flip.value)).collect();
    let dev = start(&flags.iter().map(String::as_str).collect::<Vec<_>>(), &[]).await;
    let expected: Vec<_> = flips.into_iter().map(|flip| (flip.name, flip.flipped)).collect();
    assert_eq!(observe(dev).await, expected);
}

fn flag(name: &str, value: &str) -> String {
    format!("--{}={value}", name.to_lowercase().replace('_', "-"))
}

/// Starts a development cluster of one node with the given flags and environment.
async fn start(flags: &[&str], environment: &[(&str, &str)]) -> Dev {
    let arguments = [&["dev", "--nodes", "1", "--port", "0", "--data", "data"], flags].concat();
    Dev::start_with(TempDir::new().expect("a temporary folder"), &arguments, environment).await
}

/// Returns what a client observes of each setting, and then stops the process.
async fn observe(mut dev: Dev) -> Vec<(&'static str, Value)> {
    let api = dev.api();
    let config = api.get("/api/cache/config").await.ok()["config"].clone();
    let mut seen = vec![
        ("HOST", host(&dev.url)),
        ("CACHE_DEFAULT_TTL", json!([config["default_ttl"], api.set("k", json!(1)).await["ttl"]])),
        ("CACHE_CLEANUP_INTERVAL", config["cleanup_interval"].clone()),
        ("CACHE_MAX_ITEMS", items(&api, &config).await),
        ("CACHE_MAX_MEMORY", memory(&api, &config).await),
    ];
    seen.extend(limits(&api).await);
    seen.extend([
        ("ALLOWED_ORIGINS", origins(&api).await),
        ("ALLOWED_HOSTS", called(&api, "shop.example", "Mozilla/5.0").await),
        ("CACHE_STRICT_HOSTS", called(&api, "other.example", "curl/8.5.0").await),
        ("CACHE_PERFORMANCE_TRACKING", tracking(&api).await),
        ("CACHE_METRICS_ENABLED", metrics(&api).await),
        ("CACHE_CONSOLE_ENABLED", json!(api.get("/console").await.status)),
    ]);
    // The access log is complete only once the process has exited.
    let request = api.request(Method::GET, "/api/cache/get/k").header("X-Request-Id", "seen-in-the-log");
    api.send(request).await.ok();
    assert_eq!(dev.process.terminate().code(), Some(0));
    seen.push(("CACHE_ACCESS_LOG_ENABLED", json!(is_logged(&dev.process.printed(), "seen-in-the-log"))));
    seen
}

/// Returns the host that the router listens on, and whether it also listens on the default address.
fn host(url: &str) -> Value {
    let (host, port) = url.trim_start_matches("http://").rsplit_once(':').expect("a port");
    let port = port.parse().expect("a number");
    json!([host, TcpStream::connect(("127.0.0.1", port)).is_ok()])
}

/// Returns the configured item limit, the limit that the node applies, and how many of 40 small items it keeps.
async fn items(api: &Api, config: &Value) -> Value {
    let api = api.in_namespace("items");
    for n in 0..40 {
        api.set(&format!("k{n}"), json!(n)).await;
    }
    let stats = api.get("/api/cache/stats").await.ok()["statistics"].clone();
    json!([config["max_items"], stats["max_items"], stats["total_items"]])
}

/// Returns the configured memory limit, the limit that the node applies, and whether it holds more than 2,000 bytes
/// after storing five values of 450 bytes.
async fn memory(api: &Api, config: &Value) -> Value {
    let api = api.in_namespace("memory");
    for n in 0..5 {
        api.set(&format!("k{n}"), json!("x".repeat(450))).await;
    }
    let stats = api.get("/api/cache/stats").await.ok()["statistics"].clone();
    let used = stats["total_memory_usage"].as_u64().expect("a number");
    assert!(used > 450, "the last value is held: {stats}");
    json!([config["max_memory"], stats["max_memory"], used > 2_000])
}

/// For each limit on requests (key size, TTL and so on), sends one request exactly at the test's non-default limit and
/// one just above it. Returns the responses.
async fn limits(api: &Api) -> Vec<(&'static str, Value)> {
    let set = async |body: Value| api.post("/api/cache/set", &body).await;
    let key = async |bytes: usize| set(json!({"key": "k".repeat(bytes), "value": 1})).await;
    // A string's size includes its two quotes.
    let value = async |bytes: usize| set(json!({"key": "k", "value": "v".repeat(bytes - 2)})).await;
    let ttl = async |seconds: u64| set(json!({"key": "k", "value": 1, "ttl": seconds})).await;
    let batch = async |count: usize| api.post("/api/cache/get-batch", &json!(vec!["k"; count])).await;
    let body = async |bytes: usize| api.post_raw("/api/cache/get-batch", format!("[]{}", " ".repeat(bytes - 2))).await;
    vec![
        ("CACHE_MAX_KEY_LENGTH", bound(&key(20).await, &key(21).await)),
        ("CACHE_MAX_VALUE_SIZE", bound(&value(500).await, &value(501).await)),
        ("CACHE_MAX_BATCH_SIZE", bound(&batch(6).await, &batch(7).await)),
        ("CACHE_MAX_BODY_SIZE", bound(&body(1_100).await, &body(1_101).await)),
        ("CACHE_MAX_TTL", bound(&ttl(1_000).await, &ttl(1_001).await)),
    ]
}

fn bound(within: &Response, beyond: &Response) -> Value {
    json!([within.status, beyond.status, beyond.json()["code"]])
}

/// Returns whether CORS allows the default origin, and whether it allows the changed one.
async fn origins(api: &Api) -> Value {
    let mut allowed = Vec::new();
    for origin in ["http://localhost:3000", "https://shop.example"] {
        let response = api.send(api.request(Method::GET, "/api/cache/get/k").header("Origin", origin)).await;
        allowed.push(response.header("access-control-allow-origin") == Some(origin));
    }
    json!(allowed)
}

/// Returns the statuses of two requests, with `localhost` and with `name` in the `Host` header.
async fn called(api: &Api, name: &str, agent: &str) -> Value {
    let mut answers = Vec::new();
    for host in ["localhost", name] {
        let request = api.request(Method::GET, "/api/cache/get/k").header("Host", host).header("User-Agent", agent);
        answers.push(api.send(request).await.status);
    }
    json!(answers)
}

/// Returns whether the statistics have latency percentiles, and whether they have counters.
async fn tracking(api: &Api) -> Value {
    api.value("k").await;
    let statistics = api.get("/api/cache/stats").await.ok();
    let latency = statistics["statistics"]["latency_us"].as_object().expect("an object");
    assert!(!latency.is_empty());
    let known = latency.values().filter(|percentile| percentile.is_u64()).count();
    assert!(known == 0 || known == latency.len(), "{latency:?}");
    let reads = statistics["raw_stats"]["hits"].as_u64().zip(statistics["raw_stats"]["misses"].as_u64());
    json!([known > 0, reads.is_some_and(|(hits, misses)| hits + misses > 0)])
}

/// Returns the status of `/metrics` on the router and on the node.
async fn metrics(api: &Api) -> Value {
    let node = health_port(api).await;
    assert_eq!(node.get("/livez").await.status, 200);
    json!([api.get("/metrics").await.status, node.get("/metrics").await.status])
}

/// Returns a client for the only node's health port.
async fn health_port(api: &Api) -> Api {
    let address = api.get("/api/cluster").await.ok()["nodes"][0]["addresses"]["health"].clone();
    Api::new(format!("http://{}", address.as_str().expect("the cluster knows it")))
}

/// Returns whether the output has a JSON log line for the request with this id.
fn is_logged(output: &str, id: &str) -> bool {
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let told: Vec<Value> = lines.filter(|line| line["request_id"] == id).collect();
    assert!(told.len() <= 1, "a request is one line: {told:?}");
    for line in &told {
        assert_eq!(
            (&line["method"], &line["path"], &line["status"]),
            (&json!("GET"), &json!("/api/cache/get/"), &json!(200))
        );
    }
    !told.is_empty()
}

#[tokio::test]
async fn localhost_is_either_address_unless_one_was_named() {
    let has_both = TcpListener::bind("[::1]:0").is_ok();
    for (flags, is_either) in [(&[][..], true), (&["--host", "localhost"], true), (&["--host", "127.0.0.1"], false)] {
        let dev = start(flags, &[]).await;
        let (_, port) = dev.url.rsplit_once(':').expect("a port");
        let port = port.parse().expect("a number");
        let reached = ["127.0.0.1", "::1"].map(|address| TcpStream::connect((address, port)).is_ok());
        assert_eq!(reached, [true, is_either && has_both], "{flags:?}");
    }
}

#[tokio::test]
async fn a_cache_that_is_full_by_its_number_of_items_says_so_wherever_one_looks() {
    let dev = start(&["--cache-max-items", "5"], &[]).await;
    let api = dev.api();
    assert_eq!(api.get("/health").await.ok()["warnings"], Value::Null);
    for n in 0..20 {
        api.set(&format!("k{n}"), json!(n)).await;
    }
    for path in ["/health", "/api/cache/stats"] {
        let warnings = api.get(path).await.ok()["warnings"].to_string();
        assert!(warnings.contains("full by max_items (5 of 5 items, 0.0 % of max_memory)"), "{path}: {warnings}");
    }
    wait::until("a line of the log", async || {
        dev.process.logged().contains("this node is full by max_items").then_some(())
    })
    .await;
}

/// The cleanup interval of the next test, in seconds. The test uses the smallest allowed value, because the setting is
/// only an upper bound: nodes clean up about every second anyway. `LATE` is the margin for busy machines.
const INTERVAL: &str = "1";
const LATE: Duration = Duration::from_secs(8);

#[tokio::test]
async fn an_expired_item_leaves_the_node_within_the_cleanup_interval() {
    for (flags, environment) in
        [(&["--cache-cleanup-interval", INTERVAL][..], &[][..]), (&[], &[("CACHE_CLEANUP_INTERVAL", INTERVAL)])]
    {
        let dev = start(flags, environment).await;
        let node = health_port(&dev.api()).await;
        let begin = Instant::now();
        dev.api().post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 1})).await.ok();
        let stored = Instant::now();
        let there = records(&node).await;
        assert!(there == 1 || begin.elapsed() > Duration::from_secs(1), "{there}");
        // The item is never read, so only the cleanup can remove it.
        wait::until("the cleaning", async || (records(&node).await == 0).then_some(())).await;
        assert!(stored.elapsed() < Duration::from_secs(1 + 1) + LATE, "{:?}", stored.elapsed());
    }
}

/// Returns the number of records on the node, including expired ones.
async fn records(node: &Api) -> u64 {
    let metrics = node.get("/metrics").await;
    let line = metrics.text.lines().find_map(|line| line.strip_prefix("ringhold_node_records "));
    line.expect("the node tells it").parse().expect("a number")
}

/// The request timeout of the next test. It and `ANSWERED_MAX` are below the default of 5 seconds, so the test fails if
/// the setting is ignored.
const TIMEOUT_MS: &str = "400";
const TIMEOUT: Duration = Duration::from_millis(400);
const ANSWERED_MAX: Duration = Duration::from_secs(4);

#[tokio::test]
async fn a_request_whose_owner_hangs_is_answered_504_when_its_time_is_over() {
    let mut fleet = Fleet::prepare(1);
    fleet.start_nodes(&[0]);
    let by_flag = flag("CACHE_REQUEST_TIMEOUT_MS", TIMEOUT_MS);
    for (flags, environment) in [(&[by_flag.as_str()][..], &[][..]), (&[], &[("CACHE_REQUEST_TIMEOUT_MS", TIMEOUT_MS)])]
    {
        fleet.start_router_with(flags, environment).await;
        fleet.wait_healthy().await;
        let api = fleet.api();
        let body = json!({"key": "k", "value": 1});
        wait::until("a write within its short time", async || {
            (api.post("/api/cache/set", &body).await.status == 200).then_some(())
        })
        .await;
        fleet.process(0).stall();
        let asked = Instant::now();
        let read = api.get("/api/cache/get/k").await;
        let took = asked.elapsed();
        let written = api.post("/api/cache/set", &json!({"key": "k", "value": 2})).await;
        fleet.process(0).signal(Signal::CONT);
        assert_eq!(read.status, 504, "{}", read.text);
        assert!((TIMEOUT..ANSWERED_MAX).contains(&took), "{took:?}");
        assert_eq!(written.status, 504, "{}", written.text);
        assert_eq!(written.json()["outcome"], "unknown", "{}", written.text);
    }
}
