//! Encrypted backups: only the nodes have the encryption key.

use std::fs;

use ringhold_harness::cluster::{Cluster, Options};
use ringhold_node::seal::Keys;
use serde_json::json;

use super::{Shell, assert_says, one_node};

const VALUE: &str = "a-confidential-value";

/// Gives a node encryption keys, each made of one repeated byte.
pub(super) fn give(node: &mut ringhold_node::Options, keys: &[(&str, &str)]) {
    let keys: Vec<_> = keys.iter().map(|(id, byte)| format!("{id}:{}", byte.repeat(32))).collect();
    node.sealing.keys = Keys::parse(&keys.join(",")).expect("valid keys");
}

#[tokio::test]
async fn an_encrypted_backup_opens_only_in_a_cluster_that_has_its_encryption_key() {
    let start = |node| Cluster::start_with(Options { node, ..one_node() });
    let (source, shell) = (start(|node| give(node, &[("2026", "41")])).await, Shell::new());
    let shop = source.api().in_namespace("shop");
    shop.set("k", json!(VALUE)).await;
    shell.run(&shop, "backup plain", 0).await;
    shop.patch("/api/cache/config", &json!({"encryption_enabled": true})).await.ok();
    assert_says(&shell.run(&shop, "backup sealed", 0).await, &["encrypted"]);
    let shows = |file, text: &str| String::from_utf8_lossy(&fs::read(shell.path(file)).unwrap()).contains(text);
    assert!(shows("plain", VALUE), "the check below could not fail");
    // Search for the value, and for the encryption key as raw bytes, hex and base64.
    for secret in [VALUE, "AAAAAAAAAAAAAAAA", "4141414141414141", "QUFBQUFBQUFBQUFB"] {
        assert!(!shows("sealed", secret), "{secret}");
    }

    for target in [start(|_| {}).await, start(|node| give(node, &[("2026", "42")])).await] {
        let said = shell.run(&target.api(), "restore sealed", 1).await;
        assert_says(&said, &["nothing was changed", "CACHE_ENCRYPTION_KEY", "`2026`"]);
        assert_eq!(target.state().namespaces.len(), 1);
    }

    let mut stopped = start(|_| {}).await;
    stopped.stop_router();
    let said = shell.run(&stopped.api(), "restore sealed", 1).await;
    assert!(said.contains("cannot reach") && !said.contains("CACHE_ENCRYPTION_KEY"), "{said}");

    let rotated = start(|node| give(node, &[("2027", "43"), ("2026", "41")])).await;
    let shop = rotated.api().in_namespace("shop");
    shell.run(&shop, "restore sealed", 0).await;
    assert_eq!(shop.value("k").await, Some(json!(VALUE)));
    assert_eq!(shop.get("/api/cache/config").await.ok()["config"]["encryption_enabled"], true);

    rotated.api().patch("/api/cache/config", &json!({"encryption_enabled": true})).await.ok();
    assert_says(&shell.run(&shop, "restore plain --on-conflict replace", 0).await, &["encryption stays on"]);
    assert_eq!(rotated.api().get("/api/cache/config").await.ok()["config"]["encryption_enabled"], true);
}

#[tokio::test]
async fn a_namespace_that_inherited_encryption_keeps_it_under_a_configuration_of_its_own() {
    let start = || Cluster::start_with(Options { node: |node| give(node, &[("2026", "41")]), ..one_node() });
    let (source, target, shell) = (start().await, start().await, Shell::new());
    source.api().patch("/api/cache/config", &json!({"encryption_enabled": true, "default_ttl": 77})).await.ok();
    source.api().in_namespace("shop").set("k", json!(VALUE)).await;
    shell.run(&source.api(), "backup all", 0).await;

    let shop = target.api().in_namespace("shop");
    shop.patch("/api/cache/config", &json!({"max_items": 123})).await.ok();
    shell.run(&shop, "restore all", 0).await;
    let config = shop.get("/api/cache/config").await.ok()["config"].clone();
    assert_eq!(
        json!([config["encryption_enabled"], config["default_ttl"], config["max_items"]]),
        json!([true, 77, 123])
    );
}
