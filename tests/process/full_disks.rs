//! Tests of volumes that fill up, with stored items or with another program's files.

use std::fs;

use ringhold_harness::{client::Api, fleet::Fleet, volume::Volume, wait};
use serde_json::{Value, json};

use crate::{
    maintenance::cli,
    warm_restart::{resume, store, stored},
};

async fn start() -> (Fleet, Vec<Volume>) {
    let mut fleet = Fleet::prepare(3).with_flags(&["--ranges", "16", "--workers", "1", "--cache-default-ttl", "0"]);
    let volumes = fleet.members.iter().map(|member| Volume::mount(&member.data, 64)).collect();
    fleet.start_nodes(&[0, 1, 2]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
    (fleet, volumes)
}

async fn write_through(api: &Api, key: usize, bytes: usize) -> bool {
    let item = json!({"key": format!("k{key}"), "value": "v".repeat(bytes), "strategy": "write_through"});
    api.post("/api/cache/set", &item).await.status == 200
}

#[tokio::test]
#[ignore = "needs root"]
async fn disks_that_another_program_keeps_full_cost_no_item_in_memory() {
    let (fleet, volumes) = start().await;
    let (api, pages) = (fleet.api(), fleet.api().in_namespace("pages"));
    store(&api, "memory", 60).await;
    store(&pages, "memory", 1).await;
    for _ in 0..30 {
        volumes.iter().for_each(Volume::fill);
        pages.post("/api/cache/clear", &json!({})).await.ok();
    }
    let mut ttls = 1..;
    let mut configure = || {
        let (api, patch) = (api.clone(), json!({"default_ttl": ttls.next()}));
        async move { api.patch("/api/cache/config", &patch).await }
    };
    let refusal = wait::slowly_until("a refusal", || {
        let response = configure();
        async { Some(response.await).filter(|response| response.status == 503) }
    });
    assert!(refusal.await.json()["detail"].as_str().unwrap().contains("disks are full"));
    assert!(cli(&fleet, "doctor").contains("KiB free"));
    assert_eq!(stored(&api, "memory").await, 60);

    volumes.iter().for_each(Volume::free);
    wait::until("a change of the configuration", || {
        let response = configure();
        async { (response.await.status == 200).then_some(()) }
    })
    .await;
    assert_eq!(stored(&api, "memory").await, 60);
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_clear_makes_the_room_of_stored_items_usable_again() {
    let (fleet, _volumes) = start().await;
    let (large, small) = (fleet.api().in_namespace("large"), fleet.api().in_namespace("small"));
    assert!(write_through(&small, 0, 10).await);
    let mut count = 0;
    while write_through(&large, count, 500_000).await {
        count += 1;
    }
    assert!(count > 40, "only {count} items fit");
    assert_eq!(small.value("k0").await, Some(json!("v".repeat(10))));

    large.post("/api/cache/clear", &json!({})).await.ok();
    for key in 0..count / 2 {
        wait::slowly_until("room for an item", async || write_through(&large, key, 500_000).await.then_some(())).await;
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_disk_with_room_only_for_small_rows_fails_over() {
    let (fleet, volumes) = start().await;
    let api = fleet.api();
    volumes[2].fill();
    volumes[2].free_some(9_500_000);
    for key in 0..8 {
        wait::slowly_until("a failover", async || write_through(&api, key, 900_000).await.then_some(())).await;
    }
    assert!(fleet.log(2).contains("has taken no write"));
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_node_that_has_started_on_a_full_disk_regains_its_reserve() {
    let (mut fleet, volumes) = start().await;
    let reserve = fleet.members[2].data.join("start.reserve");
    wait::until("the reserve", async || reserve.exists().then_some(())).await;
    fleet.kill(&[2]);
    volumes[2].fill();
    fleet.start_nodes(&[2]);
    fleet.wait_ready(2).await;
    assert!(!reserve.exists());
    volumes[2].free();
    wait::until("a new reserve", async || reserve.exists().then_some(())).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_old_store_is_not_set_aside_without_room_for_its_copy() {
    let (mut fleet, volumes) = start().await;
    let (api, data) = (fleet.api(), fleet.members[2].data.clone());
    api.patch("/api/cluster/settings", &json!({"replication_factor": 1})).await.ok();
    fleet.wait_settled().await;
    for key in &fleet.keys_by_owner(16).await[2][..16] {
        let item = json!({"key": key, "value": "v".repeat(900_000), "backend": "database"});
        api.post("/api/cache/set", &item).await.ok();
    }
    let file = data.join("stores.progress");
    let mut progress: Value =
        wait::slowly_until("a record of progress", async || serde_json::from_slice(&fs::read(&file).ok()?).ok()).await;
    fleet.kill(&[2]);
    // A record of later progress makes the store an old copy.
    progress["database"] = format!("{:f<48}", &progress["database"].as_str().unwrap()[..32]).into();
    fs::write(&file, progress.to_string()).unwrap();
    volumes[2].fill();
    volumes[2].free_some(2_000_000);
    fleet.start_nodes(&[2]);
    assert!(!fleet.wait_end(2).success());
    assert!(fleet.log(2).contains("for a copy of it"), "{}", fleet.log(2));

    volumes[2].free();
    resume(&mut fleet, &[2]).await;
    assert!(fleet.log(2).contains("its 16 rows of them are not served, and are kept in"), "{}", fleet.log(2));
}
