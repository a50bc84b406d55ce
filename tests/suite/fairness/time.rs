//! Tests that expensive work takes turns with other tenants, and that waiting and small answers cost nothing.

use futures_util::{FutureExt, future::join_all};
use reqwest::Method;
use ringhold_harness::{resp::Client, wait};
use serde_json::json;

use super::{cluster, figures, tenant};
use crate::{access::admin, redis::login::Login};

async fn fill_list(client: &mut Client, length: usize) {
    let push =
        |start: usize| format!("RPUSH history{}", (start..start + 1_000).map(|n| format!(" e{n}")).collect::<String>());
    client.pipeline(&(0..length).step_by(1_000).map(push).collect::<Vec<_>>().join("\n")).await;
}

#[tokio::test]
async fn another_tenant_is_served_during_one_expensive_pipeline() {
    let cluster = cluster::<0>().await;
    let (mut team, mut other) = (tenant(&cluster, "team").await, tenant(&cluster, "other").await);
    fill_list(&mut team.redis, 10_000).await;
    let before = figures(&cluster, ["turns_total"]).await;
    team.redis.send("LPOS history absent\n".repeat(300).trim_end()).await;
    wait::until("the pipeline to start", async || (figures(&cluster, ["turns_total"]).await > before).then_some(()))
        .await;
    for _ in 0..5 {
        assert_eq!(other.redis.call("SET k v").await, "OK");
    }
    assert_eq!(team.redis.read_frame().now_or_never(), None, "the other tenant waited for the whole pipeline");
    for _ in 0..300 {
        assert_eq!(team.redis.reply().await, "nil");
    }
}

#[tokio::test]
async fn a_script_that_stalls_runs_again_off_the_worker_and_writes_once() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    let script = "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) \
        table.sort({1, 2}, function() while true do end end)";
    let reply = team.redis.eval(script, "2 a b").await;
    assert!(reply.contains("time limit of 100 ms of CPU"), "{reply}");
    assert_eq!(team.redis.call("EXISTS a b").await, "0");
    // A search of this size counts as a stall before it starts, although this one ends at once.
    let script = "redis.call('INCR', KEYS[1]) string.find(string.rep('x', 20000), string.rep('x', 2000), 1, true) \
        return redis.call('INCR', KEYS[2])";
    assert_eq!(team.redis.eval(script, "2 a b").await, "1");
    assert_eq!(team.redis.call("MGET a b").await, "[1 1]");
}

#[tokio::test]
async fn a_script_that_calls_nothing_counts_against_the_quota() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    let quota = admin(&cluster)
        .request(Method::PUT, "/api/namespaces/team/quota")
        .json(&json!({"max_operations_per_second": 1}));
    admin(&cluster).send(quota).await.ok();
    for _ in 0..100 {
        if team.redis.eval("return 1", "0").await.contains("quota exceeded") {
            return;
        }
    }
    panic!("no script was refused");
}

#[tokio::test]
async fn waiters_on_many_keys_use_none_of_the_quota_and_are_woken() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    let mut waiters = join_all((0..3).map(|_| Client::logged_in(&cluster, &team.key))).await;
    for (index, waiter) in waiters.iter_mut().enumerate() {
        waiter.send(&format!("BLPOP{} 0", (0..1_000).map(|n| format!(" inbox:{index}:{n}")).collect::<String>())).await;
    }
    let mut root = Client::admin(&cluster).await;
    let blocked = async { while !root.call("INFO clients").await.contains("blocked_clients:3") {} };
    tokio::time::timeout(wait::TIMEOUT, blocked).await.expect("the three clients block");
    let misses = async || {
        let stats = admin(&cluster).in_namespace("team").get("/api/cache/stats").await.ok();
        stats["raw_stats"]["misses"].as_u64().expect("a count")
    };
    let before = (figures(&cluster, ["reserved_bytes_total"]).await, misses().await);
    // This wait lasts for five of the intervals at which a waiter would poll.
    assert_eq!(root.call("BLPOP nothing 1").await, "nil");
    assert_eq!((figures(&cluster, ["reserved_bytes_total"]).await, misses().await), before);
    for (index, waiter) in waiters.iter_mut().enumerate() {
        team.redis.call(&format!("RPUSH inbox:{index}:999 job")).await;
        assert_eq!(waiter.reply().await, format!("[inbox:{index}:999 job]"));
    }
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_small_answer_does_not_bring_a_large_structure_to_the_router() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    fill_list(&mut team.redis, 105_000).await;
    let [before] = figures(&cluster, ["reserved_bytes_total"]).await;
    assert!(team.redis.call("GET history").await.starts_with("-WRONGTYPE"));
    assert_eq!(
        team.redis.pipeline("MGET history first\nLREM history 0 e5\nLPOS history absent").await,
        ["[nil 1]", "1", "nil"]
    );
    let [after] = figures(&cluster, ["reserved_bytes_total"]).await;
    assert!(after - before < 100_000, "{}", after - before);
}

#[tokio::test]
async fn a_connection_is_charged_to_a_namespace_that_was_created_again() {
    let cluster = cluster::<0>().await;
    let mut team = tenant(&cluster, "team").await;
    team.redis.call("GET first").await;
    admin(&cluster).delete("/api/namespaces/team").await.ok();
    let charged = async {
        while figures(&cluster, ["turns_total"]).await == [0] {
            team.redis.call("SET k v").await;
        }
    };
    tokio::time::timeout(wait::TIMEOUT, charged).await.expect("the old connection is charged to the new namespace");
}
