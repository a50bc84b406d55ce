//! Tests of volumes that fill up, with stored items or with another program's files.

use std::{fs, path::Path};

use ringhold_harness::{client::Api, fleet::Fleet, volume::Volume, wait};
use ringhold_model::{ClusterId, NodeId};
use serde_json::{Value, json};

use crate::{
    damaged_sqlite::corrupt_schema,
    maintenance::cli,
    warm_restart::{resume, store, stored},
};

async fn start() -> (Fleet, Vec<Volume>) {
    start_on(|_, folder| Volume::mount(folder, 64), false).await
}

/// Starts three nodes, each on the volume that `mount` gives its number and folder.
async fn start_on(mount: impl Fn(usize, &Path) -> Volume, persists: bool) -> (Fleet, Vec<Volume>) {
    let mut fleet = Fleet::prepare(3).with_flags(&["--ranges", "16", "--workers", "1", "--cache-default-ttl", "0"]);
    fleet
        .members
        .iter_mut()
        .for_each(|member| member.environment.push(("RINGHOLD_PERSIST".into(), persists.to_string())));
    let volumes = fleet.members.iter().enumerate().map(|(number, member)| mount(number, &member.data)).collect();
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
    let reserve = fleet.members[2].data.join("start.reserved");
    // The reserve is whole only with its last piece, and a busy disk creates them slowly.
    let last_piece = reserve.join("15");
    wait::until("the reserve", async || last_piece.exists().then_some(())).await;
    fleet.kill(&[2]);
    volumes[2].fill();
    fleet.start_nodes(&[2]);
    fleet.wait_ready(2).await;
    assert!(!reserve.exists());
    volumes[2].free();
    wait::until("a new reserve", async || last_piece.exists().then_some(())).await;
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

#[tokio::test]
#[ignore = "needs root"]
async fn the_reserves_for_raft_and_for_a_reboot_hold_on_ext4_xfs_and_btrfs() {
    let kinds: [(&str, &[&str]); 3] = [("ext4", &["-m0", "-N1024"]), ("xfs", &[]), ("btrfs", &[])];
    let (mut fleet, volumes) =
        start_on(|number, folder| Volume::formatted(folder, kinds[number].0, kinds[number].1), true).await;
    let (api, pages) = (fleet.api(), fleet.api().in_namespace("pages"));
    store(&api, "memory", 60).await;
    store(&pages, "memory", 1).await;
    cli(&fleet, "cluster maintenance on");
    let has_reserves =
        async || fleet.members.iter().all(|member| member.data.join("save.reserved/0").exists()).then_some(());
    wait::until("the reserves", has_reserves).await;
    volumes.iter().for_each(Volume::fill);
    volumes[0].fill_inodes();
    for _ in 0..10 {
        volumes.iter().for_each(Volume::fill);
        pages.post("/api/cache/clear", &json!({})).await.ok();
    }
    fleet.terminate_together(&[0, 1, 2]);
    for number in 0..3 {
        assert!(fleet.log(number).contains("saved the ranges for the next start"), "{}", fleet.log(number));
    }
    fleet.start_nodes(&[0, 1, 2]);
    for number in 0..3 {
        fleet.wait_ready(number).await;
    }
    fleet.wait_settled().await;
    assert_eq!(stored(&api, "memory").await, 60);
}

#[tokio::test]
#[ignore = "needs root"]
async fn sqlite_is_read_on_a_full_btrfs_volume_and_survives_a_crash_there() {
    let (mut fleet, volumes) = start_on(|_, folder| Volume::formatted(folder, "btrfs", &[]), false).await;
    let api = fleet.api();
    store(&api, "database", 60).await;
    store(&api, "memory", 60).await;
    // Only a page that has been written to the disk needs room when it changes again.
    for _ in 0..2 {
        volumes.iter().for_each(Volume::sync);
        volumes.iter().for_each(Volume::fill);
    }
    assert_eq!(stored(&api, "database").await, 60);
    assert_eq!(stored(&api, "memory").await, 60);

    volumes.iter().for_each(Volume::free);
    fleet.kill_together(&[0, 1, 2]);
    resume(&mut fleet, &[0, 1, 2]).await;
    assert_eq!(stored(&api, "database").await, 60);
}

#[tokio::test]
#[ignore = "needs root"]
async fn stored_items_leave_room_for_the_save_of_those_in_memory() {
    let (mut fleet, _volumes) = start_on(|_, folder| Volume::mount(folder, 128), true).await;
    let (api, pages) = (fleet.api(), fleet.api().in_namespace("pages"));
    for key in 0..100 {
        api.set(&format!("session:{key}"), json!("v".repeat(500_000))).await;
    }
    pages.patch("/api/cache/config?backend=file", &json!({"max_memory": 0})).await.ok();
    cli(&fleet, "cluster maintenance on");
    let page = |key: usize| json!({"key": format!("k{key}"), "value": "v".repeat(500_000), "backend": "file"});
    let mut count = 0;
    while count < 1_000 && pages.post("/api/cache/set", &page(count)).await.status == 200 {
        count += 1;
    }
    assert!((41..1_000).contains(&count), "{count} items fit");
    fleet.terminate_together(&[0, 1, 2]);
    fleet.start_nodes(&[0, 1, 2]);
    // A node whose disk is full need not become ready.
    let listing = wait::slowly_until("all ranges to be served", async || {
        Some(api.get("/api/cache/keys?pattern=session:*").await.json()).filter(|listing| listing["complete"] == true)
    });
    assert_eq!(listing.await["total_keys"], 100);
}

#[tokio::test]
#[ignore = "needs root"]
async fn small_files_leave_inodes_for_the_node() {
    let (fleet, volumes) = start().await;
    volumes.iter().for_each(|volume| volume.remount("nr_inodes=400"));
    let api = fleet.api();
    for key in 0.. {
        let response =
            api.post("/api/cache/set", &json!({"key": format!("k{key}"), "value": 1, "backend": "file"})).await;
        if response.status != 200 {
            assert!(key > 50, "only {key} items fit: {}", response.text);
            break;
        }
    }
    for member in &fleet.members {
        assert!(rustix::fs::statvfs(&member.data).unwrap().f_favail > 100);
    }
    wait::slowly_until("a warning", async || cli(&fleet, "doctor").contains("inodes free").then_some(())).await;
}

/// Waits until all ranges are fully replicated as planned, with a number on node 2 that `is_wanted`.
async fn wait_for_share(fleet: &Fleet, is_wanted: impl Fn(u64) -> bool) {
    wait::slowly_until("the node's share", async || {
        let cluster = fleet.cluster().await;
        let node = cluster["nodes"].as_array()?.iter().find(|node| node["id"].as_u64() == fleet.id_in(&cluster, 2))?;
        let is_whole = cluster["ranges"]["full"] == 16 && node["ranges"] == node["planned_ranges"];
        (is_whole && is_wanted(node["ranges"].as_u64()?)).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_node_whose_share_outgrows_its_disk_holds_what_fits_until_the_disk_grows() {
    let (fleet, volumes) =
        start_on(|number, folder| Volume::mount(folder, if number == 2 { 36 } else { 128 }), false).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"rehome_after_s": 4})).await.ok();
    for key in 0..300 {
        wait::until("a failover", async || write_through(&api, key, 100_000).await.then_some(())).await;
    }
    wait_for_share(&fleet, |ranges| (1..10).contains(&ranges)).await;
    assert!(cli(&fleet, "doctor").contains("has no room for further ranges"));
    volumes[2].remount("size=128m");
    wait_for_share(&fleet, |ranges| ranges >= 10).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_removed_nodes_files_go_when_their_room_is_needed_unless_they_may_have_an_only_copy() {
    let rejoin = async |replicas: u8, earlier_copy: Option<&str>| {
        let (mut fleet, volumes) = start_on(|_, folder| Volume::mount(folder, 128), false).await;
        let (api, data, id) = (fleet.api(), fleet.members[2].data.clone(), fleet.id(2).await);
        api.patch("/api/cluster/settings", &json!({"replication_factor": replicas})).await.ok();
        fleet.wait_settled().await;
        store(&api, "database", 60).await;
        fleet.kill(&[2]);
        wait::until("the removal", async || {
            (api.post(&format!("/api/cluster/nodes/{id}/remove"), &json!({"force": true})).await.status == 200)
                .then_some(())
        })
        .await;
        let cluster = u64::from_str_radix(fleet.cluster().await["cluster"].as_str().unwrap(), 16).unwrap();
        earlier_copy.into_iter().for_each(|name| fs::write(data.join(name), "rows").unwrap());
        let removed = ringhold_raft::set_aside(&data, ClusterId(cluster), NodeId(id)).unwrap();
        resume(&mut fleet, &[2]).await;
        assert!(removed.join("cache.db").exists(), "the room is not needed yet");
        volumes[2].fill();
        (fleet, volumes, removed)
    };
    // The files that must stay have had their chance by the time that the others are gone.
    let (_fleet, _volumes, only_copy) = rejoin(1, None).await;
    let (_fleet, _volumes, with_copy) = rejoin(2, Some("cache.db.doubtful-1")).await;
    let (_fleet, _volumes, spare) = rejoin(2, None).await;
    wait::until("the deletion", async || (!spare.exists()).then_some(())).await;
    assert!(only_copy.join("cache.db").exists() && with_copy.join("cache.db.doubtful-1").exists());
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_corrupt_store_without_room_for_its_copy_is_refilled() {
    let (fleet, volumes) = start().await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 2})).await.ok();
    store(&api, "database", 60).await;
    for key in 0..200 {
        assert!(write_through(&api, key, 150_000).await);
    }
    volumes[2].fill();
    volumes[2].free_some(12_000_000);
    corrupt_schema(&fleet, 2);
    assert_eq!(stored(&api, "database").await, 60);
    wait::slowly_until("the rebuild", async || fleet.log(2).contains("so it was rebuilt").then_some(())).await;
    assert!(fleet.log(2).contains("for a copy"));
    wait_for_share(&fleet, |ranges| ranges > 0).await;
    assert!(cli(&fleet, "doctor").contains("has failed a read"));
    assert_eq!(stored(&api, "database").await, 60);
}
