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
