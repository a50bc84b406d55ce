//! Keys that grow to most of a node's memory in a full cache.

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
};
use ringhold_model::config::CacheConfig;

const STEPS: usize = 16;

/// Returns the command that grows a key of this kind by `chunk`, and the command that returns its length.
fn commands(kind: &str, step: usize, chunk: &str) -> (String, &'static str) {
    match kind {
        "list" => (format!("RPUSH large {chunk}"), "LLEN large"),
        "sorted set" => (format!("ZADD large {step} {step}{chunk}"), "ZCARD large"),
        _ => (format!("APPEND large {chunk}"), "STRLEN large"),
    }
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_key_in_use_grows_to_most_of_a_node_at_the_expense_of_idle_keys() {
    let config = CacheConfig { max_items: 0, max_memory: 600_000, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { config, ..Options::default() }).await;
    cluster.settled().await;
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    let sets = |prefix: &str, count: usize| {
        (0..count).map(|n| format!("SET {prefix}:{n} {}", "x".repeat(500))).collect::<Vec<_>>().join("\n")
    };
    for (kind, chunk_bytes, unit) in [("list", 30_000, 1), ("sorted set", 6_000, 1), ("string", 28_000, 28_000)] {
        client.pipeline(&format!("DEL large\n{}", sets("idle", 1_500))).await;
        for step in 1..=STEPS {
            let (grow, length) = commands(kind, step, &"x".repeat(chunk_bytes));
            let replies = client.pipeline(&format!("{grow}\n{}", sets(&format!("new{step}"), 6))).await;
            assert!(replies.iter().all(|reply| !reply.starts_with('-')), "{kind}, step {step}: {replies:?}");
            assert_eq!(client.call(length).await, (step * unit).to_string(), "{kind}");
        }
    }
}
