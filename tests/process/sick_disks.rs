//! Tests of one node's disk that hangs, damages rows, loses them or goes back in time.

use std::{fs, os::unix::fs::FileExt as _, path::PathBuf, process::Command};

use futures_util::future::join_all;
use ringhold_harness::{client::Api, disk::Disk, fleet::Fleet, wait};
use serde_json::{Value, json};

use crate::{
    maintenance::cli,
    power_cuts::wait_listed,
    warm_restart::{self, resume, store, stored},
};

pub(crate) const ALL: [usize; 3] = [0, 1, 2];
pub(crate) const ITEMS: usize = 60;
/// An SQL condition that selects the row of one item.
const ONE_ROW: &str = "id = (SELECT min(id) FROM ringhold_items WHERE item_key LIKE 'k%')";

/// Starts three nodes, whose disks take `sync_ms` for a sync of their SQLite store.
pub(crate) async fn start(sync_ms: u64) -> (Fleet, Vec<Disk>) {
    let mut fleet = Fleet::prepare(3).with_flags(&["--ranges", "16", "--workers", "1", "--cache-default-ttl", "0"]);
    let disks = Disk::several(fleet.folder(), 3);
    for (member, disk) in fleet.members.iter_mut().zip(&disks) {
        member.environment = [disk.environment(), disk.throttled_environment(sync_ms)].concat();
        member.environment.push(("ONLY_PATHS_WITH".into(), "cache.db".into()));
    }
    fleet.start_nodes(&ALL);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
    (fleet, disks)
}

/// Overwrites the items of [`store`] with the same values, and returns whether all writes were acknowledged.
pub(crate) async fn overwrite(api: &Api) -> bool {
    let item = |n| json!({"key": format!("k{n}"), "value": format!("secret {n:0200}"), "backend": "database"});
    api.post("/api/cache/set-batch", &(0..ITEMS).map(item).collect()).await.json()["successful_count"] == ITEMS
}

/// Returns the files of a node's SQLite store that exist.
fn sqlite_files(fleet: &Fleet, number: usize) -> Vec<PathBuf> {
    let files = ["cache.db", "cache.db-wal", "cache.db-shm"].map(|name| fleet.members[number].data.join(name));
    files.into_iter().filter(|file| file.exists()).collect()
}

/// Runs SQL statements on a node's SQLite store.
pub(crate) fn run_sql(fleet: &Fleet, number: usize, statements: &str) {
    let script = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=30).executescript(sys.argv[2])";
    let file = fleet.members[number].data.join("cache.db");
    assert!(
        Command::new("python3").args(["-c", script]).arg(file).arg(statements).status().is_ok_and(|end| end.success())
    );
}

fn remove_store(fleet: &Fleet, number: usize) {
    sqlite_files(fleet, number).iter().for_each(|file| fs::remove_file(file).expect("the file exists"));
}

/// Changes one bit in every value that a node has in SQLite.
fn flip_bits(fleet: &Fleet, number: usize) {
    // SQLite's log has its own checksums, so it is moved into the file first.
    run_sql(fleet, number, "PRAGMA wal_checkpoint(TRUNCATE)");
    let mut flipped = 0;
    for path in sqlite_files(fleet, number) {
        let bytes = fs::read(&path).expect("the file exists");
        let file = fs::File::options().write(true).open(&path).expect("the file exists");
        for at in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"secret 0")) {
            file.write_all_at(b"8", at as u64 + 7).expect("the file is open");
            flipped += 1;
        }
    }
    assert!(flipped > 0);
}

/// Waits until a node's data folder records another progress of its stores than `before`.
async fn progress_after(fleet: &Fleet, number: usize, before: &[u8]) -> Vec<u8> {
    let file = fleet.members[number].data.join("stores.progress");
    wait::slowly_until("a record of progress", async || fs::read(&file).ok().filter(|text| text != before)).await
}

#[tokio::test]
async fn a_node_with_a_hanging_disk_is_set_aside_and_returns() {
    let (mut fleet, disks) = start(0).await;
    let api = fleet.api();
    store(&api, "database", ITEMS).await;
    disks[2].set_stalled(true);
    wait::until("acknowledged writes", async || overwrite(&api).await.then_some(())).await;
    let warning = format!("node {} is quarantined", fleet.id(2).await);
    assert!(cli(&fleet, "doctor").contains(&warning));

    disks[2].set_stalled(false);
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
    fleet.kill(&[0]);
    wait::until("the failover", async || (fleet.cluster().await["ranges"]["unavailable"] == 0).then_some(())).await;
    assert_eq!(wait_listed(&api, "database").await, ITEMS as u64);
    assert_eq!(stored(&api, "database").await, ITEMS);
}

#[tokio::test]
async fn a_disk_that_hangs_before_its_first_row_fails_over() {
    let (fleet, disks) = start(0).await;
    let api = fleet.api().in_namespace("new");
    // A new namespace changes the ledger, which a store without rows writes only with its first one.
    store(&api, "memory", ITEMS).await;
    disks[2].set_stalled(true);
    wait::until("acknowledged writes", async || overwrite(&api).await.then_some(())).await;
}

#[tokio::test]
async fn busy_unused_and_equally_sick_disks_set_nobody_aside() {
    let (fleet, disks) = start(100).await;
    let api = fleet.api();
    disks[2].set_stalled(true);
    store(&api, "file", ITEMS).await;
    disks[2].set_stalled(false);
    for _ in 0..8 {
        wait::until("acknowledged writes", async || overwrite(&api).await.then_some(())).await;
    }
    assert!(ALL.iter().all(|number| !fleet.log(*number).contains("has taken no write")));

    disks.iter().for_each(|disk| disk.set_stalled(true));
    assert!(!overwrite(&api).await);
    let reports = async || cli(&fleet, "doctor").matches("It cannot be quarantined").count();
    wait::slowly_until("a warning about each disk", async || (reports().await == 3).then_some(())).await;
    assert!(ALL.iter().all(|number| !fleet.log(*number).contains("is quarantined")));
    assert_eq!(stored(&api, "file").await, ITEMS);
}

#[tokio::test]
async fn rows_that_a_running_node_loses_are_restored_from_the_other_replica() {
    let (mut fleet, _) = start(0).await;
    let api = fleet.api();
    store(&api, "database", ITEMS).await;
    let before = progress_after(&fleet, 2, &[]).await;
    remove_store(&fleet, 2);
    // A store that lacks rows records no progress.
    let file = fleet.members[2].data.join("stores.progress");
    let is_repaired = |text: &String| text.as_bytes() != before && !text.contains("lacks rows");
    wait::slowly_until("the repair", async || fs::read_to_string(&file).ok().filter(is_repaired)).await;
    assert_eq!(fleet.terminate(0).code(), Some(0));
    assert_eq!(stored(&api, "database").await, ITEMS);
}

#[tokio::test]
async fn flipped_bits_are_never_served_and_their_node_leaves_its_ranges_to_intact_ones() {
    let (mut fleet, _) = start(0).await;
    let api = fleet.api();
    store(&api, "database", ITEMS).await;
    fleet.kill_together(&ALL);
    flip_bits(&fleet, 2);
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "database").await, ITEMS);
    assert!(fleet.log(2).contains("fails its checksum"));
}

#[tokio::test]
async fn a_damaged_key_or_stamp_makes_a_store_doubtful_through_further_restarts() {
    for column in ["item_key", "stamp"] {
        let (mut fleet, _) = start(0).await;
        let api = fleet.api();
        store(&api, "database", ITEMS).await;
        fleet.kill_together(&ALL);
        run_sql(&fleet, 2, &format!("UPDATE ringhold_items SET {column} = 'x' || {column} WHERE item_key LIKE 'k%'"));
        // The first start deletes the damaged rows. After the second, the node would be the last member of its ranges.
        fleet.start_nodes(&[2]);
        wait::until("the damage to be found", async || fleet.log(2).contains("has damaged rows").then_some(())).await;
        fleet.kill(&[2]);
        fleet.start_nodes(&[0, 1]);
        for number in [0, 1] {
            let waits = async || fleet.get_from_node(number, "/health").await?.text.contains("waits for").then_some(());
            wait::until("the wait for the damaged node", waits).await;
        }
        resume(&mut fleet, &[2]).await;
        assert_eq!(stored(&api, "database").await, ITEMS, "{column}");
    }
}

#[tokio::test]
async fn a_store_with_one_damaged_row_wins_over_a_vanished_one() {
    let (mut fleet, _) = start(0).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"reset_after_s": 6})).await.ok();
    store(&api, "database", ITEMS).await;
    progress_after(&fleet, 1, &[]).await;
    fleet.kill_together(&ALL);
    remove_store(&fleet, 1);
    run_sql(
        &fleet,
        2,
        &format!(
            "UPDATE ringhold_items SET body = CAST(replace(body, 'secret 0', 'secret 8') AS BLOB) WHERE {ONE_ROW}"
        ),
    );
    fleet.start_nodes(&[0, 1]);
    wait::until("the first wait", async || fleet.log(1).contains("this node waits for").then_some(())).await;
    resume(&mut fleet, &[2]).await;
    assert!(stored(&api, "database").await >= ITEMS - 1);
}

#[tokio::test]
async fn saved_ranges_without_their_store_yield_to_an_intact_replica() {
    let mut fleet = warm_restart::start(3, &[]).await;
    let api = fleet.api();
    store(&api, "database", ITEMS).await;
    progress_after(&fleet, 2, &[]).await;
    cli(&fleet, "cluster maintenance on");
    fleet.kill_together(&[0, 1]);
    fleet.terminate(2);
    assert!(warm_restart::file(&fleet, 2).exists());
    remove_store(&fleet, 2);
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "database").await, ITEMS);
}

#[tokio::test]
async fn an_old_copy_of_a_store_brings_nothing_back() {
    for replicas in [2, 1] {
        let (mut fleet, _) = start(0).await;
        let api = fleet.api();
        api.patch("/api/cluster/settings", &json!({"replication_factor": replicas, "reset_after_s": 10})).await.ok();
        fleet.wait_settled().await;
        store(&api, "database", ITEMS).await;
        let before = progress_after(&fleet, 2, &[]).await;
        let copy: Vec<_> = sqlite_files(&fleet, 2).into_iter().map(|file| (fs::read(&file).unwrap(), file)).collect();
        api.post("/api/cache/invalidate", &json!({"pattern": "k[1-4]*", "backend": "database"})).await.ok();
        let left = stored(&api, "database").await;
        progress_after(&fleet, 2, &before).await;
        fleet.kill_together(&ALL);
        copy.iter().for_each(|(bytes, file)| fs::write(file, bytes).unwrap());
        resume(&mut fleet, &ALL).await;

        let names = fs::read_dir(&fleet.members[2].data).unwrap().map(|entry| entry.unwrap().file_name());
        let has_copy = names.into_iter().any(|name| name.to_string_lossy().starts_with("cache.db.doubtful-"));
        assert_eq!(has_copy, replicas == 1);
        let found = stored(&api, "database").await;
        assert!(if has_copy { found < left } else { found == left }, "{found} of {left} with {replicas} replicas");
    }
}

/// Sends one request for each item's number at once, and returns which were acknowledged.
async fn acknowledged(api: &Api, route: &str, body: impl Fn(usize) -> Value) -> Vec<bool> {
    join_all((0..ITEMS).map(async |n| api.post(route, &body(n)).await.status == 200)).await
}

async fn set_each(api: &Api, prefix: &str, strategy: &str) -> Vec<bool> {
    acknowledged(api, "/api/cache/set", |n| json!({"key": format!("{prefix}{n}"), "value": n, "strategy": strategy}))
        .await
}

/// Stores write-through items, and stalls the disk of node 2, which stays in its ranges because no replica can be spared.
async fn start_with_stalled_disk(replicas: u8) -> (Fleet, Vec<Disk>) {
    let (mut fleet, disks) = start(0).await;
    fleet.start_router_with(&[], &[("CACHE_REQUEST_TIMEOUT_MS", "2000")]).await;
    let settings = json!({"replication_factor": replicas, "min_in_sync": replicas});
    fleet.api().patch("/api/cluster/settings", &settings).await.ok();
    wait_acknowledged(&fleet.api(), "k", "write_through").await;
    fleet.wait_settled().await;
    disks[2].set_stalled(true);
    (fleet, disks)
}

async fn wait_acknowledged(api: &Api, prefix: &str, strategy: &str) {
    wait::until("acknowledged writes", async || (set_each(api, prefix, strategy).await == [true; ITEMS]).then_some(()))
        .await;
}

#[tokio::test]
async fn a_write_to_memory_waits_for_the_row_that_a_failed_one_has_left_on_a_replica() {
    let (fleet, disks) = start_with_stalled_disk(2).await;
    let api = fleet.api();
    let first = set_each(&api, "k", "lru").await;
    assert!(first.contains(&false) && first.contains(&true), "{first:?}");
    assert_eq!(set_each(&api, "k", "lru").await, first);
    for other in ["k", "new"] {
        let sets =
            |n| ["k", other].map(|prefix| json!({"op": "set", "key": format!("{prefix}{n}"), "value": n})).into();
        assert_eq!(acknowledged(&api, "/api/cache/transaction", sets).await, first, "{other}");
    }
    assert_eq!(set_each(&api, "without-row", "lru").await, [true; ITEMS]);

    disks[2].set_stalled(false);
    wait_acknowledged(&api, "k", "lru").await;
}

#[tokio::test]
async fn a_new_primary_waits_for_the_rows_that_its_predecessor_has_left() {
    let (mut fleet, disks) = start_with_stalled_disk(3).await;
    let api = fleet.api();
    assert_eq!(set_each(&api, "k", "lru").await, [false; ITEMS]);
    let id = fleet.id(0).await;
    fleet.kill(&[0]);
    wait::until("the failover", async || {
        let response = api.get("/api/cluster").await;
        let cluster = (response.status == 200).then(|| response.json())?;
        (cluster["nodes"].as_array()?.iter().find(|node| node["id"] == id)?["primary_ranges"] == 0).then_some(())
    })
    .await;
    api.patch("/api/cluster/settings", &json!({"min_in_sync": 2})).await.ok();
    wait_acknowledged(&api, "without-row", "lru").await;
    assert_eq!(set_each(&api, "k", "lru").await, [false; ITEMS]);

    disks[2].set_stalled(false);
    wait_acknowledged(&api, "k", "lru").await;
}

#[tokio::test]
async fn values_that_wait_for_a_replicas_disk_evict_no_stored_item() {
    for is_stalled in [false, true] {
        let (fleet, disks) = start_with_stalled_disk(2).await;
        let api = fleet.api();
        disks[2].set_stalled(false);
        api.patch("/api/cache/config", &json!({"max_memory": 1_000_000})).await.ok();
        if is_stalled {
            disks[2].set_stalled(true);
            set_each(&api, "first", "write_through").await;
            wait::until("the stall", async || fleet.log(2).contains("has taken no write").then_some(())).await;
        }
        for round in 0..4 {
            let value = "v".repeat(30_000);
            let item = |n| json!({"key": format!("{round}-{n}"), "value": value, "strategy": "write_through"});
            acknowledged(&api, "/api/cache/set", item).await;
        }
        wait_acknowledged(&api, "in-memory", "lru").await;
        if is_stalled {
            disks[2].set_stalled(false);
        }
        wait_acknowledged(&api, "last", "write_through").await;
        for n in 0..ITEMS {
            assert_eq!(api.value(&format!("k{n}")).await, Some(json!(n)), "{is_stalled}");
        }
    }
}
