//! The slow log, over both protocols.

use serde_json::{Value, json};

use super::{TwoRouters, columns};

/// A threshold in microseconds that no request of a test reaches.
const NEVER_SLOW_US: u64 = 3_600_000_000;

#[tokio::test]
async fn large_requests_of_both_protocols_are_seen_through_another_router() {
    let site = TwoRouters::start(1).await;
    site.admin.patch("/api/slowlog", &json!({"slower_than_us": NEVER_SLOW_US, "larger_than": 100_000})).await.ok();
    site.admin.delete("/api/slowlog").await.ok();
    let mut job = site.application("job", json!({})).await;
    let value = "confidential".repeat(10_000);
    job.redis.pipeline(&format!("CLIENT SETNAME worker\nSELECT 1\nSET small 1\nSET big {value}")).await;
    job.api.in_namespace("db1").value("big").await;
    job.api.in_namespace("new").set("rest", json!(value)).await;
    let log = site.admin.get("/api/slowlog").await.ok();
    let entries: Value =
        log["entries"].as_array().unwrap().iter().filter(|entry| entry["key"].is_string()).take(3).cloned().collect();
    let expected = json!([
        ["POST /api/cache/set", "new", "rest", job.name, null],
        ["GET /api/cache/get/", "db1", "big", job.name, null],
        ["set", "db1", "big", job.name, "worker"],
    ]);
    assert_eq!(columns(&entries, &["command", "namespace", "key", "caller", "client_name"]), expected);
    let sizes = [&entries[0]["request_bytes"], &entries[1]["response_bytes"], &entries[2]["request_bytes"]];
    assert!(sizes.iter().all(|size| (120_000..122_000).contains(&size.as_u64().unwrap())), "{sizes:?}");
    let in_redis = site.admin_redis().await.call("SLOWLOG GET -1").await;
    assert!(in_redis.contains(&format!("[set big] 127.0.0.1:{} worker]", job.redis.port())), "{in_redis}");
    assert!(!in_redis.contains("confidential") && !log.to_string().contains("confidential"));
}

#[tokio::test]
async fn a_script_is_logged_with_its_hash_and_a_key_that_it_used_and_no_other_argument() {
    let site = TwoRouters::start(1).await;
    let mut job = site.application("job", json!({})).await;
    job.redis.call("CONFIG SET slowlog-log-slower-than 0").await;
    let hash = job.redis.load("return redis.call('get', 'used')").await;
    job.redis.call(&format!("EVALSHA {hash} 0 confidential")).await;
    job.redis.pipeline("AUTH confidential\nSET confidential\nconfidential k\nSETEX confidential k 1").await;
    let log = job.api.get("/api/slowlog").await.ok();
    let rows = columns(&log["entries"], &["command", "key", "script"]);
    assert!(rows.as_array().unwrap().contains(&json!(["evalsha", "used", hash])), "{rows}");
    let from_setex = |entry: &&Value| entry["command"] == "setex";
    let others: Vec<_> = log["entries"].as_array().unwrap().iter().filter(|entry| !from_setex(entry)).collect();
    assert!(!json!(others).to_string().contains("confidential"), "{log}");
}

#[tokio::test]
async fn a_tenant_reads_resets_and_configures_only_its_own_log() {
    let site = TwoRouters::start(1).await;
    let mut admin = site.admin_redis().await;
    admin.call("CONFIG SET slowlog-log-slower-than 0").await;
    let (mut one, mut other) = (site.application("one", json!({})).await, site.application("other", json!({})).await);
    other.redis.pipeline("CONFIG SET slowlog-log-slower-than 0\nSET theirs 1").await;
    one.redis.pipeline("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2\nSET a 1\nGET b\nDEL c").await;
    let own = one.redis.call("SLOWLOG GET").await;
    assert!(own.contains("[del c]") && own.contains("[get b]") && !own.contains("[set"), "{own}");
    one.redis.pipeline("CONFIG SET slowlog-log-slower-than -1\nSLOWLOG RESET\nSET hidden 1").await;
    assert_eq!(one.redis.call("SLOWLOG LEN").await, "0");
    assert!(other.redis.call("SLOWLOG GET").await.contains("[set theirs]"));
    assert_eq!(admin.call("CONFIG GET slowlog-*").await, "[slowlog-log-slower-than 0 slowlog-max-len 128]");
    let all = admin.call("SLOWLOG GET -1").await;
    assert!(["[set theirs]", "[del c]", "[set hidden]"].iter().all(|entry| all.contains(entry)), "{all}");
}

#[tokio::test]
async fn waiting_in_a_blocking_command_is_not_slow() {
    let site = TwoRouters::start(1).await;
    let mut job = site.application("job", json!({})).await;
    job.redis.pipeline("CONFIG SET slowlog-log-slower-than 900000\nBLPOP queue 1").await;
    assert!(!job.redis.call("SLOWLOG GET").await.contains("blpop"));
}

#[tokio::test]
async fn waiting_for_a_lease_is_not_slow_in_either_protocol() {
    let site = TwoRouters::start(1).await;
    let mut job = site.application("job", json!({})).await;
    job.api.get("/api/cache/get/report?lease=60").await.ok();
    job.redis.pipeline("CONFIG SET slowlog-log-slower-than 1900000\nSLOWLOG RESET").await;
    let (single, _) = tokio::join!(
        job.api.get("/api/cache/get/report?lease=60&wait=2000"),
        job.redis.pipeline("RINGHOLD.GET report LEASE 60 WAIT 2000\nGET other"),
    );
    assert_eq!(single.ok()["token"], Value::Null);
    assert_eq!(job.api.get("/api/slowlog").await.ok()["entries"], json!([]));
    let top = job.api.get("/api/top?by=command").await.ok();
    let row = top["rows"].as_array().unwrap().iter().find(|row| row["command"] == "ringhold.get").unwrap();
    assert!(row["mean_duration_us"].as_u64() < Some(1_900_000), "{top}");
    let metrics = site.clients.with_key(crate::access::FIRST_KEY).get("/metrics").await.text;
    let is_of_reads = |line: &&str| line.contains("/api/cache/get/") || line.contains("_redis_");
    let sums: Vec<_> =
        metrics.lines().filter(|line| line.contains("duration_seconds_sum")).filter(is_of_reads).collect();
    let is_short = |line: &&str| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() < 1.9;
    assert!(sums.len() == 2 && sums.iter().all(is_short), "{sums:?}");
}
