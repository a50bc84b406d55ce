//! Tests the router's memory budget: who is refused, and that a refusal changes nothing.

use futures_util::future::join_all;
use reqwest::Method;
use ringhold_harness::{events::Events, resp::Client, wait};
use ringhold_model::FeatureLevel;
use serde_json::json;

use super::{cluster, cluster_at, cluster_with_timeout, figures, tenant};
use crate::{access::admin, redis::login::Login};

const BUDGET: usize = 48 << 20;

fn is_out_of_memory(reply: &str) -> bool {
    reply.starts_with("-OOM") && reply.contains("RINGHOLD_ROUTER_MEMORY") && reply.contains("nothing was changed")
}

/// Returns a transaction of more than 1,000 keys, each of which builds a bitmap of 1 MB. Only during an upgrade does the router
/// build them, instead of their owners.
fn bitmaps() -> String {
    format!("MULTI\n{}EXEC", (0..1_100).map(|n| format!("SETBIT seen:{n} 8000000 1\n")).collect::<String>())
}

#[tokio::test]
async fn a_small_transaction_that_builds_too_much_is_refused_whole() {
    let cluster = cluster_at::<BUDGET, { wait::TIMEOUT.as_secs() }>(FeatureLevel::OLDEST).await;
    let mut team = tenant(&cluster, "team").await;
    let reply = team.redis.pipeline(&bitmaps()).await.pop().unwrap();
    assert!(is_out_of_memory(&reply), "{reply:.200}");
    assert_eq!(team.redis.call("DBSIZE").await, "1");
}

#[tokio::test]
async fn a_transaction_stops_building_when_it_exceeds_its_quota() {
    for level in [FeatureLevel::OLDEST, FeatureLevel::CURRENT] {
        let cluster = cluster_at::<0, { wait::TIMEOUT.as_secs() }>(level).await;
        let mut team = tenant(&cluster, "team").await;
        let quota = admin(&cluster).request(Method::PUT, "/api/namespaces/team/quota");
        admin(&cluster).send(quota.json(&json!({"max_memory": 2_500_000}))).await.ok();
        let reply = team.redis.pipeline(&bitmaps()).await.pop().unwrap();
        assert!(reply.starts_with("-OOM") && reply.contains("quota"), "{level:?}: {reply:.200}");
        assert!(figures(&cluster, ["reserved_bytes_total"]).await[0] < 300 << 20);
        assert_eq!(team.redis.call("DBSIZE").await, "1");
    }
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn the_tenant_that_holds_the_most_is_refused_and_others_are_not() {
    // A body waits for memory for most of this timeout, and the client's socket gives up after 30 s.
    let cluster = cluster_with_timeout::<BUDGET, 15>().await;
    let (mut team, mut other) = (tenant(&cluster, "team").await, tenant(&cluster, "other").await);
    let value = "v".repeat(1_000_000);
    assert_eq!(team.redis.call(&format!("SET large {value}")).await, "OK");
    // Open transactions hold their commands. These are small, so that the connections are refused while they queue.
    let mut holders = join_all((0..8).map(|_| Client::logged_in(&cluster, &team.key))).await;
    let queued = format!("MULTI{}", format!("\nSET queued {}", &value[..2_000]).repeat(2_500));
    let mut refused = Vec::new();
    for holder in &mut holders {
        holder.call("MULTI").await;
        for command in queued.lines().skip(1) {
            let reply = holder.call(command).await;
            if reply != "QUEUED" {
                refused.push((reply, holder.call("EXEC").await));
                break;
            }
        }
    }
    assert!(!refused.is_empty());
    assert!(
        refused.iter().all(|(reply, exec)| is_out_of_memory(reply) && exec.starts_with("-EXECABORT")),
        "{refused:?}"
    );
    assert!(figures(&cluster, ["memory_bytes"]).await[0] <= BUDGET);

    let reply = team.redis.call(&format!("MGET{}", " large".repeat(6))).await;
    assert!(is_out_of_memory(&reply), "{reply:.200}");
    let body = json!({"items": (0..6).map(|n| json!({"key": format!("k{n}"), "value": value})).collect::<Vec<_>>()});
    let response = team.api.post("/api/cache/set-batch", &body).await;
    assert_eq!((response.status, response.header("retry-after")), (503, Some("1")));
    assert!(response.json().to_string().contains("not_applied"), "{}", response.json());
    assert_eq!(
        team.redis.call("EXISTS first k0 queued").await,
        "1",
        "small requests still work, and nothing was applied"
    );

    assert_eq!(other.redis.call(&format!("SET large {value}")).await, "OK");
    assert_eq!(other.redis.call("MGET large large large").await.len(), 3_000_004);

    drop(holders);
    wait::until("the memory to be released", async || {
        (figures(&cluster, ["memory_bytes"]).await[0] < 1 << 20).then_some(())
    })
    .await;
    assert_eq!(team.redis.call("MGET large large large").await.len(), 3_000_004);
}

#[tokio::test]
async fn a_pipeline_may_return_more_than_the_budget() {
    let cluster = cluster::<BUDGET>().await;
    let (mut team, value) = (tenant(&cluster, "team").await, "v".repeat(100_000));
    team.redis.call(&format!("SET large {value}")).await;
    let replies = team.redis.pipeline("GET large\n".repeat(1_000).trim_end()).await;
    assert_eq!(replies.iter().find(|reply| **reply != value), None);
}

#[tokio::test]
async fn short_requests_are_admitted_by_their_number_of_operations() {
    let cluster = cluster::<{ 400 << 10 }>().await;
    let mut team = tenant(&cluster, "team").await;
    let keys: Vec<_> = (0..1_000).map(|n| n.to_string()).collect();

    // Neither request has 10 kB, but their operations can never fit.
    let replies = team.redis.pipeline(&format!("MGET {}\nPING", keys.join(" "))).await;
    assert!(is_out_of_memory(&replies[0]) && replies[1] == "PONG", "{:.200}", replies[0]);
    let operations: Vec<_> = keys.iter().map(|key| json!({"op": "get", "key": key})).collect();
    for (route, body) in [("get-batch", json!(keys)), ("delete-batch", json!(keys)), ("transaction", json!(operations))]
    {
        let response = team.api.post(&format!("/api/cache/{route}"), &body).await;
        assert!(response.status == 503 && response.text.contains("ROUTER_MEMORY"), "{route}: {:.200}", response.text);
    }

    // The members of one key are one operation, and a pipeline is divided into batches that fit.
    assert_eq!(team.redis.call(&format!("SADD set {}", keys.join(" "))).await, "1000");
    let counts = team.redis.pipeline("INCR counter\n".repeat(3_000).trim_end()).await;
    assert_eq!(counts, (1..=3_000).map(|count| count.to_string()).collect::<Vec<_>>());
}

#[tokio::test]
async fn many_operations_wait_for_memory_and_are_all_served() {
    let cluster = cluster::<{ 2 << 20 }>().await;
    let team = tenant(&cluster, "team").await;
    let keys = vec!["first"; 1_000];
    let command = format!("EXISTS {}", keys.join(" "));
    let over_redis = (0..10).map(async |_| Client::logged_in(&cluster, &team.key).await.call(&command).await);
    let over_rest =
        (0..10).map(async |_| team.api.post("/api/cache/delete-batch", &json!(vec!["none"; 1_000])).await.status);
    assert_eq!(tokio::join!(join_all(over_redis), join_all(over_rest)), (vec!["1000".to_owned(); 10], vec![200; 10]));
    assert_eq!(figures(&cluster, ["memory_refusals_total"]).await, [0]);
}

#[tokio::test]
async fn a_stream_whose_backlog_does_not_fit_is_reset() {
    let cluster = cluster::<{ 256 << 10 }>().await;
    let mut team = tenant(&cluster, "team").await;
    // This stream makes the node keep its log.
    let mut live = Events::ready(&team.api, "?pattern=start").await;
    assert_eq!(team.redis.call("SET start 1").await, "OK");
    let start = live.take(1).await.remove(0).id;
    for n in 0..300 {
        assert_eq!(team.redis.call(&format!("SET {n:01000} 1")).await, "OK");
    }
    assert_eq!(team.redis.call("SET start 2").await, "OK");
    live.take(1).await;

    let mut resumed = Events::open(&team.api, "?pattern=start", &start).await.expect("the stream opens");

    assert_eq!(resumed.next().await.expect("an event").name, "reset");
}
