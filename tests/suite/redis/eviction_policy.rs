//! The eviction policy that `INFO` and `CONFIG GET` report.

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
};

use crate::backup::{Shell, fill};

const RECIPE: &str = "quota.reserved_items=500 quota.max_items=500 quota.reserved_memory=1MiB quota.max_memory=1MiB";

/// Returns the policy of database 1, on which all commands must agree.
async fn policy(cluster: &Cluster) -> String {
    let mut client = Client::connect(cluster.redis_addresses()[0]).await;
    client.call("SELECT 1").await;
    let setting = client.call("CONFIG GET maxmemory-policy").await;
    let policy = setting.trim_start_matches("[maxmemory-policy ").trim_end_matches(']');
    for info in ["INFO", "INFO memory", "INFO Memory"] {
        assert!(
            client.call(info).await.contains(&format!("maxmemory_policy:{policy}")),
            "{info} differs from {setting}"
        );
    }
    policy.to_owned()
}

#[tokio::test]
async fn noeviction_is_reported_only_if_no_limit_can_evict() {
    let (cluster, shell) = (Cluster::start_with(Options { nodes: 1, ..Options::default() }).await, Shell::new());
    let api = cluster.api();
    assert_eq!(policy(&cluster).await, "allkeys-lru");
    for (change, expected) in [
        ("-n db1 config set max_items=0 max_memory=0", "allkeys-lru"),
        ("-n db1 config set quota.reserved_items=500 quota.reserved_memory=1MiB", "allkeys-lru"),
        ("-n db1 config set quota.max_items=500", "allkeys-lru"),
        ("-n db1 config set quota.max_memory=1MiB", "noeviction"),
        ("-n db1 config set quota.max_items=501", "allkeys-lru"),
        ("-n db1 config set quota.max_items=400 strategy=lfu", "noeviction"),
        ("-n db1 config set max_items=300", "allkeys-lfu"),
        ("-n db1 config unset max_items max_memory strategy", "noeviction"),
        // Large values could now fill the half of `max_memory` that reservations may use.
        ("-n db1 config unset quota.reserved_memory quota.max_memory", "allkeys-lru"),
        ("config set max_memory=0", "noeviction"),
        ("-n db1 config unset quota.reserved_items quota.max_items", "allkeys-lru"),
        ("config set max_items=0", "noeviction"),
    ] {
        shell.run(&api, change, 0).await;
        assert_eq!(policy(&cluster).await, expected, "after {change}");
    }
}

#[tokio::test]
async fn a_namespace_that_holds_more_than_its_new_reservation_can_still_be_evicted() {
    let (cluster, shell) = (Cluster::start_with(Options { nodes: 1, ..Options::default() }).await, Shell::new());
    let api = cluster.api().in_namespace("db1");
    fill(&api, 800).await;
    shell.run(&api, &format!("-n db1 config set {RECIPE}"), 0).await;
    assert_eq!(policy(&cluster).await, "allkeys-lru");
    shell.run(&api, "-n db1 clear --all", 0).await;
    assert_eq!(policy(&cluster).await, "noeviction");
}
