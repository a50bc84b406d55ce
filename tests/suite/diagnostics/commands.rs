//! The diagnostic commands, run as the real binary.

use ringhold_harness::cluster::{Cluster, Options};
use serde_json::json;

use crate::backup::{Shell, assert_says};

async fn start() -> (Cluster, Shell) {
    (Cluster::start_with(Options { nodes: 1, ..Options::default() }).await, Shell::new())
}

#[tokio::test]
async fn why_says_where_it_looked() {
    let (cluster, shell) = start().await;
    let api = cluster.api();
    api.in_namespace("shop").set("k", json!(1)).await;
    assert_says(&shell.run(&api, "why k", 0).await, &["in the namespace default on the backend memory"]);
    let said = shell.run(&api, "-n shop why k", 0).await.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_says(&said, &["The key exists.", "namespace shop", "backend memory"]);
}

#[tokio::test]
async fn the_namespace_option_limits_the_slow_log_and_top_or_is_said_to_have_no_effect() {
    let (cluster, shell) = start().await;
    let api = cluster.api();
    assert_says(&shell.run(&api, "-n shop slowlog set --slower-than 0", 0).await, &["covers all namespaces"]);
    for command in ["slowlog", "top"] {
        // The first write creates its namespace, and is not charged to it yet.
        for name in ["shop", "blog", "shop", "blog"] {
            api.in_namespace(name).set("k", json!(1)).await;
        }
        assert_says(&shell.run(&api, command, 0).await, &["shop", "blog"]);
        let limited = shell.run(&api, &format!("-n shop {command}"), 0).await;
        assert!(limited.contains("/api/cache/set") && !limited.contains("blog"), "{limited}");
    }
}

#[tokio::test]
async fn all_namespaces_are_compared_side_by_side() {
    let (cluster, shell) = start().await;
    let api = cluster.api();
    for (name, reads) in [("shop", ["k", "k", "k", "absent"]), ("blog", ["absent"; 4])] {
        api.in_namespace(name).set("k", json!(1)).await;
        for key in reads {
            api.in_namespace(name).value(key).await;
        }
    }
    let listed = api.get("/api/namespaces?include_activity=true").await.ok();
    let rates = listed["namespaces"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| json!([row["name"], row["activity"]["hit_rate"], row["activity"]["recent_hit_rate"]]));
    assert_eq!(
        json!(rates.collect::<Vec<_>>()),
        json!([["default", null, null], ["shop", 75.0, 75.0], ["blog", 0.0, 0.0]])
    );
    let table = shell.run(&api, "cluster namespaces", 0).await;
    assert_says(&table, &["QUOTA.RESERVED_ITEMS  ACTIVITY.HIT_RATE", "ACTIVITY.OPS_PER_SECOND", "75.0"]);
}
