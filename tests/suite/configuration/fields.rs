//! `config get`, `set` and `unset` for quotas and cluster settings, run as the real binary.

use ringhold_model::cluster::Field;
use serde_json::{Value, json};

use super::{config, one_node, revisions};
use crate::backup::{Shell, assert_says};

#[tokio::test]
async fn fields_of_all_sections_change_in_one_revision_and_the_others_stay() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let api = cluster.api();
    let run = async |line: &str| shell.run(&api, &format!("-n shop config {line}"), 0).await;
    let quota = async || serde_json::from_str::<Value>(&run("get quota -o json").await).unwrap();
    run("set quota.max_items=5000 quota.reserved_items=10").await;
    let before = revisions(&api).await.len();
    let said = run("set quota.max_memory=64mb cluster.rehome_after_s=5m notifications=Ex default_ttl=10m").await;
    assert_says(&said, &["namespaces.shop.quota.max_memory: 0 -> 64MiB", "cluster.rehome_after_s: 1m -> 5m"]);
    assert_eq!(revisions(&api).await.len(), before + 1);
    for (name, value) in [
        ("quota.max_items", "5000"),
        ("quota.max_memory", "67108864"),
        ("cluster.rehome_after_s", "300"),
        ("cluster.default_backend", "memory"),
        ("notifications", "xE"),
        ("default_ttl", "600"),
    ] {
        assert_eq!(run(&format!("get {name}")).await.trim(), value, "{name}");
    }
    assert_says(&shell.run(&api, "audit", 0).await, &["namespaces.shop.quota.max_memory no limit > 67108864"]);

    run("unset quota.max_items cluster.rehome_after_s").await;
    run("unset --all").await;
    let left = quota().await;
    assert_eq!(json!([left["max_items"], left["max_memory"], left["reserved_items"]]), json!([0, 64 << 20, 10]));
    assert_eq!(config(&api, "shop").await["default_ttl"], 3_600);
    assert_eq!(run("get cluster.rehome_after_s").await.trim(), "60");
    run("unset quota").await;
    assert!(quota().await.as_object().unwrap().values().all(|value| *value == 0));
}

#[tokio::test]
async fn every_field_can_be_read_and_set_to_what_was_read() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let mut pairs = Vec::new();
    for name in Field::ALL.iter().map(|field| field.qualified_name()) {
        pairs.push(format!("{name}={}", shell.run(&cluster.api(), &format!("config get {name}"), 0).await.trim()));
    }
    assert_says(
        &shell.run(&cluster.api(), &format!("config set {}", pairs.join(" ")), 0).await,
        &["nothing to change"],
    );
}

#[tokio::test]
async fn a_refused_field_changes_none() {
    let (cluster, shell) = (one_node().await, Shell::new());
    let api = cluster.api();
    let before = revisions(&api).await;
    let refused = shell.run(&api, "config set quota.max_items=5 encryption_enabled=true", 1).await;
    assert!(refused.contains("encryption") && !refused.contains("line 1"), "{refused}");
    assert_says(&shell.run(&api, "config set quota.max_items=5 cluster.min_in_sync=9", 2).await, &["from 1 to 5"]);
    shell.run(&api, "config set quota.max_items=5 --backend file", 2).await;
    shell.run(&api, "config unset cluster", 2).await;
    assert_eq!(revisions(&api).await, before);
}
