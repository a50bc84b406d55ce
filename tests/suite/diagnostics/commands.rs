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
