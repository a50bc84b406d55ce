//! Tests of restarts of all nodes without an encryption key that stored items need.

use ringhold_harness::{disk::Disk, fleet::Fleet, server::Server};
use serde_json::json;

use crate::{
    power_cuts::{stop_waiting, wait_listed},
    warm_restart::{resume, start, store, stored},
};

const KEY: &str = "CACHE_ENCRYPTION_KEY";

/// Returns a list of encryption keys, each of which repeats one digit.
fn keys(digits: &[&str]) -> String {
    digits.iter().map(|digit| format!("key{digit}:{}", digit.repeat(64))).collect::<Vec<_>>().join(",")
}

async fn start_encrypted(nodes: usize, environment: &[(&str, &str)], backend: &str) -> Fleet {
    let fleet = start(nodes, environment).await;
    fleet.api().patch("/api/cache/config", &json!({"backend": backend, "encryption_enabled": true})).await.ok();
    fleet
}

fn set_keys(fleet: &mut Fleet, digits: &[&str]) {
    fleet.members.iter_mut().for_each(|member| member.environment.push((KEY.into(), keys(digits))));
}

async fn restart_with(fleet: &mut Fleet, digits: &[&str]) {
    let all = Vec::from_iter(0..fleet.members.len());
    fleet.kill_together(&all);
    set_keys(fleet, digits);
    resume(fleet, &all).await;
    if fleet.members[0].environment.iter().any(|(name, _)| name == "REDIS_URL") {
        wait_listed(&fleet.api(), "redis").await;
    }
}

#[tokio::test]
async fn a_node_refuses_to_start_until_it_has_the_key_or_may_discard_its_rows() {
    let mut fleet = start_encrypted(1, &[(KEY, &keys(&["1"]))], "file").await;
    let api = fleet.api();
    store(&api, "file", 40).await;
    fleet.kill(&[0]);
    set_keys(&mut fleet, &["2"]);
    fleet.start_nodes(&[0]);
    assert_eq!(fleet.wait_end(0).code(), Some(1));
    let log = fleet.log(0);
    for part in ["fingerprint", "40 in all", KEY, "CACHE_DISCARD_UNREADABLE", "Maintenance mode is on"] {
        assert!(log.lines().last().is_some_and(|line| line.contains(part)), "{part}: {log}");
    }

    set_keys(&mut fleet, &["2", "1"]);
    resume(&mut fleet, &[0]).await;
    assert_eq!(stored(&api, "file").await, 40);

    store(&api, "file", 10).await;
    fleet.members[0].environment.push(("CACHE_DISCARD_UNREADABLE".into(), "true".into()));
    restart_with(&mut fleet, &["2"]).await;
    api.post("/api/cache/invalidate", &json!({"pattern": "k??", "backend": "file"})).await.ok();
    restart_with(&mut fleet, &["2", "1"]).await;
    assert_eq!(stored(&api, "file").await, 10);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn rows_in_a_shared_backend_are_kept_and_named_until_a_removal_may_cover_them() {
    let redis = Server::redis().await;
    let url = format!("redis://{}", redis.address);
    let mut fleet = start_encrypted(3, &[(KEY, &keys(&["1", "2"])), ("REDIS_URL", &url)], "redis").await;
    let (api, tagged) = (fleet.api(), fleet.api().in_namespace("tagged"));
    store(&api, "redis", 40).await;
    store(&tagged, "redis", 40).await;
    restart_with(&mut fleet, &["2", "1"]).await;
    restart_with(&mut fleet, &["2"]).await;

    api.get("/api/cache/get/k0?backend=redis").await.refused(500, "unreadable_value");
    let export = api.get("/api/cache/export?backend=redis").await;
    assert!(export.json()["complete"] == false && export.text.contains("\"k39\""), "{}", export.text);
    api.delete("/api/cache/delete/k0?backend=redis").await.ok();
    api.post("/api/cache/invalidate", &json!({"pattern": "k1*", "backend": "redis"})).await.ok();
    tagged.post("/api/cache/invalidate", &json!({"tags": ["any"], "backend": "redis"})).await.ok();

    set_keys(&mut fleet, &["2", "1"]);
    for number in 0..3 {
        assert_eq!(fleet.terminate(number).code(), Some(0));
        resume(&mut fleet, &[number]).await;
    }
    assert_eq!((stored(&api, "redis").await, stored(&tagged, "redis").await), (28, 0));
    restart_with(&mut fleet, &["2", "1"]).await;
    assert_eq!((stored(&api, "redis").await, stored(&tagged, "redis").await), (28, 0));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn more_write_through_items_than_fit_in_memory_outlast_a_missing_key() {
    let redis = Server::redis().await;
    let mut fleet =
        start_encrypted(1, &[(KEY, &keys(&["1"])), ("REDIS_URL", &format!("redis://{}", redis.address))], "redis")
            .await;
    let api = fleet.api();
    api.patch("/api/cache/config", &json!({"backend": "redis", "strategy": "write_through", "max_items": 10}))
        .await
        .ok();
    store(&api, "redis", 40).await;
    restart_with(&mut fleet, &["2"]).await;
    assert_eq!(wait_listed(&api, "redis").await, 40);
    restart_with(&mut fleet, &["2", "1"]).await;
    assert_eq!(stored(&api, "redis").await, 40);
}

#[tokio::test]
async fn rows_of_cleared_items_need_no_key() {
    let (folder, key) = (tempfile::tempdir().unwrap(), keys(&["1"]));
    let disk = Disk::several(folder.path(), 1).remove(0);
    let variables = disk.environment();
    let mut environment = vec![(KEY, key.as_str()), ("ONLY_PATHS_WITH", "/cache/")];
    environment.extend(variables.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let mut fleet = start_encrypted(1, &environment, "file").await;
    store(&fleet.api(), "file", 600).await;
    // The removal of the rows hangs after its first batch.
    disk.set_stalled(true);
    fleet.api().post("/api/cache/clear?backend=file", &json!({})).await.ok();
    fleet.members[0].environment.push(("ONLY_PATHS_WITH".into(), "no such path".into()));
    restart_with(&mut fleet, &["2"]).await;
    assert!(fleet.log(0).contains("missing encryption key"), "the rows were still on the disk");
    assert_eq!(stored(&fleet.api(), "file").await, 0);
}

#[tokio::test]
async fn no_range_is_left_to_a_node_that_lacks_the_key() {
    let mut fleet = start_encrypted(3, &[(KEY, &keys(&["1", "2"]))], "file").await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 5})).await.ok();
    store(&api, "file", 100).await;
    // Saved ranges need no refill, which would encrypt the rows with the new key.
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    fleet.terminate_together(&[0, 1, 2]);
    set_keys(&mut fleet, &["2", "1"]);
    resume(&mut fleet, &[0, 1, 2]).await;

    fleet.kill_together(&[0, 1, 2]);
    fleet.members[2].environment.push((KEY.into(), keys(&["2"])));
    fleet.start_nodes(&[0, 1, 2]);
    assert_eq!(fleet.wait_end(2).code(), Some(1));
    stop_waiting(&api).await;
    assert_eq!(stored(&api, "file").await, 100);
}
