//! Tests of the stored items that a crash of all nodes keeps, and of the rows that it must not restore.

use std::{fs, process::Command};

use reqwest::Method;
use ringhold_harness::{client::Api, fleet::Fleet, server::Server, wait};
use serde_json::{Value, json};

use crate::{
    maintenance::cli,
    warm_restart::{resume, start, store, stored},
};

const ALL: [usize; 3] = [0, 1, 2];
const WRITE_THROUGH: (&str, &str) = ("CACHE_STRATEGY", "write_through");

async fn power_cut(fleet: &mut Fleet) {
    fleet.kill_together(&ALL);
    resume(fleet, &ALL).await;
}

async fn set_maintenance(api: &Api, enabled: bool) {
    let body = json!({"enabled": enabled});
    wait::until("a leader", async || (api.post("/api/cluster/maintenance", &body).await.status == 200).then_some(()))
        .await;
}

/// Overwrites the first `count` items of [`store`], with these further fields.
async fn overwrite(api: &Api, count: usize, fields: &Value) {
    let item = |n| {
        let mut item = fields.clone();
        (item["key"], item["value"]) = (json!(format!("k{n}")), json!("new"));
        item
    };
    assert_eq!(api.post("/api/cache/set-batch", &(0..count).map(item).collect()).await.ok()["successful_count"], count);
}

/// Cuts the power in maintenance mode, and starts all nodes but the last.
async fn keep_waiting_for_one(fleet: &mut Fleet) {
    let late = fleet.id(2).await;
    set_maintenance(&fleet.api(), true).await;
    fleet.kill_together(&ALL);
    fleet.start_nodes(&[0, 1]);
    let reason = format!("waits for node {late} until maintenance mode has ended");
    wait::until("both nodes to say why they wait", async || {
        (cli(fleet, "doctor").matches(&reason).count() == 2).then_some(())
    })
    .await;
}

/// Ends maintenance mode, and waits until the running nodes serve all ranges.
pub(crate) async fn stop_waiting(api: &Api) {
    set_maintenance(api, false).await;
    wait_listed(api, "memory").await;
}

/// Waits until all ranges are served and have their index of a backend, and returns the number of its items.
pub(crate) async fn wait_listed(api: &Api, backend: &str) -> u64 {
    wait::until("a complete listing", async || {
        let listing = api.get(&format!("/api/cache/keys?backend={backend}")).await.json();
        listing["total_keys"].as_u64().filter(|_| listing["complete"] == true)
    })
    .await
}

#[tokio::test]
async fn a_late_node_costs_no_item_and_its_rows_stay_void() {
    let mut fleet = start(3, &[WRITE_THROUGH]).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 5})).await.ok();
    store(&api, "memory", 200).await;
    keep_waiting_for_one(&mut fleet).await;
    stop_waiting(&api).await;
    assert_eq!(stored(&api, "memory").await, 200);

    api.post("/api/cache/invalidate", &json!({"pattern": "k1*"})).await.ok();
    fleet.kill_together(&[0, 1]);
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "memory").await, 89);
}

#[tokio::test]
async fn waiting_nodes_serve_their_common_ranges_and_keep_the_others_through_another_cut() {
    let mut fleet = start(3, &[WRITE_THROUGH]).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 5})).await.ok();
    store(&api, "memory", 200).await;
    keep_waiting_for_one(&mut fleet).await;
    let listed = async || api.get("/api/cache/keys").await.json()["total_keys"].as_u64().filter(|count| *count > 0);
    assert!(wait::until("the items of the common ranges", listed).await < 200);

    fleet.kill_together(&[0, 1]);
    fleet.start_nodes(&[0, 1]);
    stop_waiting(&api).await;
    assert_eq!(stored(&api, "memory").await, 200);
}

#[tokio::test]
async fn the_late_node_can_be_removed_while_the_others_wait_for_it() {
    let mut fleet = start(3, &[WRITE_THROUGH]).await;
    let (api, late) = (fleet.api(), fleet.id(2).await);
    store(&api, "memory", 200).await;
    keep_waiting_for_one(&mut fleet).await;
    let status = cli(&fleet, "cluster status");
    assert_eq!(status.matches(&format!("waiting for node {late}")).count(), 2, "{status}");
    assert_eq!(status.matches("cluster remove").count(), 1, "{status}");
    let said = cli(&fleet, &format!("cluster remove {late}"));
    assert_eq!(wait_listed(&api, "memory").await, 200, "{said}");
}

#[tokio::test]
async fn a_removal_in_maintenance_mode_excludes_an_absent_member_only_if_it_has_rows() {
    let mut fleet = start(3, &[]).await;
    let (api, plain) = (fleet.api(), fleet.api().in_namespace("plain"));
    store(&api, "file", 200).await;
    store(&plain, "memory", 1).await;
    set_maintenance(&api, true).await;
    assert_eq!(fleet.terminate(2).code(), Some(0));
    // The other fields of a group also change when the stopped node's lease ends.
    let placement = async || {
        let groups = fleet.cluster().await["placement"].take();
        let members = |group: &Value| json!([group["primary"], group["copies"], group["ranges"]]);
        groups.as_array().unwrap().iter().map(members).collect::<Vec<_>>()
    };
    let before = placement().await;
    for backend in ["memory", "file"] {
        plain.post("/api/cache/invalidate", &json!({"tags": ["none"], "backend": backend})).await.ok();
    }
    assert_eq!(placement().await, before);

    for selection in [json!({"tags": ["none"], "backend": "file"}), json!({"pattern": "k1*", "backend": "file"})] {
        assert_eq!(api.post("/api/cache/invalidate", &selection).await.ok()["complete"], true);
        wait::until("the exclusion", async || (placement().await != before).then_some(())).await;
    }
    fleet.kill_together(&[0, 1]);
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "file").await, 89);
}

#[tokio::test]
async fn an_overwrite_with_another_strategy_leaves_no_older_row() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    for backend in ["file", "database"] {
        overwrite(&api, 40, &json!({"backend": backend, "strategy": "write_through"})).await;
        // A short value stays in memory, so its record has no stamp that would tell its row from the older one.
        overwrite(&api, 40, &json!({"backend": backend, "strategy": "lru"})).await;
        api.post("/api/cache/invalidate", &json!({"pattern": "k1*", "backend": backend})).await.ok();
    }
    power_cut(&mut fleet).await;
    for backend in ["file", "database"] {
        let export = api.get(&format!("/api/cache/export?backend={backend}")).await.ok();
        let strategies: Vec<_> = export["data"].as_object().unwrap().values().map(|item| &item["strategy"]).collect();
        assert_eq!(strategies, ["lru"; 29], "{backend}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_write_that_expires_in_the_journal_takes_the_older_row_with_it() {
    let redis = Server::redis().await;
    let url = format!("redis://{}", redis.address);
    let mut fleet = start(3, &[WRITE_THROUGH, ("CACHE_WRITE_STORE", "redis"), ("REDIS_URL", &url)]).await;
    let api = fleet.api();
    store(&api, "memory", 60).await;
    assert_eq!(redis.ask("CONFIG SET min-replicas-to-write 1\r\n").unwrap(), "+OK\r\n");
    overwrite(&api, 40, &json!({"strategy": "write_behind", "ttl": 1})).await;
    wait::until("the expiry", async || api.value("k39").await.is_none().then_some(())).await;
    fleet.kill_together(&ALL);
    assert_eq!(redis.ask("CONFIG SET min-replicas-to-write 0\r\n").unwrap(), "+OK\r\n");
    resume(&mut fleet, &ALL).await;
    wait_listed(&api, "memory").await;
    assert_eq!(stored(&api, "memory").await, 20);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn recovery_ignores_quotas() {
    let redis = Server::redis().await;
    let mut fleet = start(3, &[("REDIS_URL", &format!("redis://{}", redis.address))]).await;
    let (api, tenant) = (fleet.api(), fleet.api().in_namespace("shop"));
    for backend in ["database", "redis"] {
        store(&tenant, backend, 60).await;
    }
    let quota = json!({"max_items": 30, "max_value_size": 50});
    api.send(api.request(Method::PUT, "/api/namespaces/shop/quota").json(&quota)).await.ok();
    power_cut(&mut fleet).await;
    wait_listed(&tenant, "redis").await;
    assert_eq!((stored(&tenant, "database").await, stored(&tenant, "redis").await), (60, 60));
}

#[tokio::test]
async fn an_item_that_no_longer_fits_loses_its_row() {
    let mut fleet = start(1, &[WRITE_THROUGH, ("CACHE_WRITE_STORE", "file")]).await;
    let api = fleet.api();
    store(&api, "memory", 10).await;
    overwrite(&api, 4, &json!({"metadata": {"note": "x".repeat(12_000)}})).await;
    let (rows, copy) = (fleet.members[0].data.join("cache"), fleet.folder().join("rows"));
    assert!(Command::new("cp").arg("-a").args([&rows, &copy]).status().unwrap().success());
    api.patch("/api/cache/config", &json!({"max_memory": 10_000})).await.ok();
    fleet.kill(&[0]);
    // The rows are put back, as if the node had died before it could evict anything.
    fs::remove_dir_all(&rows).unwrap();
    fs::rename(copy, rows).unwrap();
    resume(&mut fleet, &[0]).await;
    assert_eq!(stored(&api, "memory").await, 6);
    api.post("/api/cache/invalidate", &json!({"pattern": "k*"})).await.ok();
    api.patch("/api/cache/config", &json!({"max_memory": 0})).await.ok();
    fleet.kill(&[0]);
    resume(&mut fleet, &[0]).await;
    assert_eq!(wait_listed(&api, "memory").await, 0);
}

#[tokio::test]
async fn a_clean_reboot_after_a_power_cut_leaves_the_rows_alone() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    store(&api, "file", 200).await;
    power_cut(&mut fleet).await;
    set_maintenance(&api, true).await;
    fleet.terminate_together(&ALL);
    resume(&mut fleet, &ALL).await;
    assert!(!fleet.errors().iter().any(|error| error.contains("removed stored items")));
    power_cut(&mut fleet).await;
    assert_eq!(stored(&api, "file").await, 200);
}

#[tokio::test]
async fn a_fill_tells_items_with_equal_stamps_apart() {
    let mut fleet = start(1, &[]).await;
    let api = fleet.api();
    api.patch("/api/cache/config", &json!({"backend": "memory", "max_items": 2})).await.ok();
    // The restart makes the ranges' epoch equal to the node's incarnation, so both items of a key get the same stamp.
    fleet.kill(&[0]);
    resume(&mut fleet, &[0]).await;
    for n in 0..20 {
        for (backend, strategy) in [("memory", "write_through"), ("file", "lru")] {
            let (key, value) = (format!("k{n}"), format!("secret {n:0200}"));
            let item = json!({"key": key, "value": value, "backend": backend, "strategy": strategy});
            api.post("/api/cache/set", &item).await.ok();
        }
    }
    let joined = fleet.join(&[0]);
    fleet.wait_ready(joined).await;
    fleet.wait_settled().await;
    assert_eq!((stored(&api, "memory").await, stored(&api, "file").await), (20, 20));
    assert!(!fleet.log(joined).contains("a value that this disk lost"));
}
