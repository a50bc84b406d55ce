//! Backends on the nodes' own disks. Each replica stores its own rows, so items survive the failure of one disk.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use ringhold_harness::{
    cluster::{Cluster, Options},
    direct::route,
    wait,
};
use ringhold_node::backend::{DatabaseSettings, Driver, Settings, file::Files};
use serde_json::json;

use crate::{
    cluster::{all_there, item, set, start, survives, write},
    conformance::{key, row, stamp},
    outages::{degraded, healthy},
};

fn files() -> Settings {
    Settings { file: Some("cache".into()), ..Settings::default() }
}

/// Returns the folder of a node's `file` backend.
fn disk(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.folder().join(format!("node-{node}")).join("cache")
}

/// Returns the paths of the rows in a `file` backend's folder, without the progress row, which appears after some seconds.
fn rows(disk: &Path) -> Vec<PathBuf> {
    let folders = fs::read_dir(disk).unwrap().map(|entry| entry.unwrap().path());
    let folders = folders.filter(|path| path.is_dir() && !path.ends_with("damaged"));
    let paths = folders.flat_map(|folder| fs::read_dir(folder).unwrap()).map(|entry| entry.unwrap().path());
    paths.filter(|path| !String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains("progress")).collect()
}

/// Simulates a full disk: creating files fails from now on, but existing rows stay readable.
fn fill(disk: &Path) {
    fs::rename(disk.join("damaged"), disk.join("aside")).unwrap();
    fs::write(disk.join("damaged"), "in the way").unwrap();
}

/// Undoes [`fill`].
fn free(disk: &Path) {
    fs::remove_file(disk.join("damaged")).unwrap();
    fs::rename(disk.join("aside"), disk.join("damaged")).unwrap();
}

#[tokio::test]
async fn files_survive_the_loss_of_a_node_and_a_move_there_and_back() {
    survives(start(3, files()).await, "file").await;
}

#[tokio::test]
async fn sqlite_survives_the_loss_of_a_node_and_a_move_there_and_back() {
    let database = Some(DatabaseSettings::Sqlite("cache.db".into()));
    survives(start(3, Settings { database, ..Settings::default() }).await, "database").await;
}

#[tokio::test]
async fn what_one_disk_refuses_or_loses_is_served_all_the_same() {
    // This test empties one disk. The long lease keeps a slow node on a busy machine from being excluded, which could
    // leave a range with its only replica on that disk.
    let node = |node: &mut ringhold_node::Options| node.timings.lease = Duration::from_secs(8);
    let cluster = Cluster::start_with(Options { backends: files(), node, ..Options::for_faults() }).await;
    cluster.settled().await;
    let (api, mut expected) = (cluster.api(), BTreeMap::new());
    write(&api, "file", &mut expected, "a value that is longer than the stub in its place", 60).await;
    let disk = disk(&cluster, 0);
    wait::until("the rows of copies to be written", async || (rows(&disk).len() >= 30).then_some(())).await;

    fill(&disk);
    degraded(&api, "file").await;
    // The node's own keys come first, which it refuses without trying its disk.
    let mut numbers = Vec::from_iter(0..60);
    numbers.sort_by_key(|n| route(&cluster.state(), &format!("k{n}")).2 != Some(cluster.id(0)));
    for n in numbers {
        let value = json!(format!("{n} was written while one node had no room on its disk"));
        let item = json!({"key": format!("k{n}"), "value": value, "backend": "file"});
        wait::until("the failover", async || (api.post("/api/cache/set", &item).await.status == 200).then_some(()))
            .await;
        expected.insert(format!("k{n}"), value);
    }
    all_there(&api, "file", &expected).await;
    free(&disk);
    healthy(&api).await;

    // Delete all rows from one disk. Once the cluster has settled, other replicas have every value.
    cluster.settled().await;
    rows(&disk).iter().for_each(|row| fs::remove_file(row).unwrap());
    all_there(&api, "file", &expected).await;
}

/// One unreadable file must not invalidate the node's other rows, which the sweep would then delete as orphans.
#[tokio::test]
async fn a_file_that_the_disk_lost_is_the_only_one_missing_after_a_restart_of_all_nodes() {
    let mut cluster = start(1, files()).await;
    let api = cluster.api();
    for n in 0..20 {
        set(&api, "file", json!({"key": format!("k{n}"), "value": "long enough to be on the disk alone"})).await;
    }
    cluster.nodes[0].kill();
    let disk = disk(&cluster, 0);
    // Also damage one of the two ledger rows, which list the node's ranges.
    for text in ["\"k7\"", "\"ranges\""] {
        let is_it = |path: &&PathBuf| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(text);
        let lost = rows(&disk).iter().find(is_it).expect("its row").clone();
        fs::remove_file(&lost).unwrap();
        fs::create_dir(&lost).unwrap();
    }
    cluster.restart(0);
    cluster.wait_healthy().await;
    for n in 0..20 {
        assert_eq!(item(&api, "file", &format!("k{n}")).await.is_some(), n != 7, "k{n}");
    }
}

/// The node rewrites its ledger of ranges once the disk has space again. Without the ledger, none of its rows would be
/// valid after a restart.
#[tokio::test]
async fn items_outlive_a_disk_that_was_full_when_the_cluster_changed() {
    let mut cluster = start(1, files()).await;
    let (api, disk) = (cluster.api(), disk(&cluster, 0));
    let other = api.in_namespace("other");
    set(&api, "file", json!({"key": "before", "value": "long enough to be on the disk alone"})).await;
    fill(&disk);
    set(&other, "memory", json!({"key": "makes", "value": "the namespace"})).await;
    degraded(&api, "file").await;
    free(&disk);
    healthy(&api).await;
    set(&other, "file", json!({"key": "after", "value": "long enough to be on the disk alone"})).await;
    cluster.nodes[0].kill();
    cluster.restart(0);
    cluster.wait_healthy().await;
    assert!(item(&api, "file", "before").await.is_some());
    assert!(item(&other, "file", "after").await.is_some());
}

#[tokio::test]
async fn a_write_that_the_only_disk_refuses_is_not_acknowledged() {
    let cluster = start(1, files()).await;
    let (api, disk) = (cluster.api(), disk(&cluster, 0));
    set(&api, "file", json!({"key": "other", "value": 1})).await;
    let others = rows(&disk);
    set(&api, "file", json!({"key": "k", "value": 1})).await;
    // Make the next write fail by replacing its row's folder with a file. The rest of the disk keeps working, so the
    // disk's health check does not notice the problem before the write does.
    let row = rows(&disk).into_iter().find(|path| !others.contains(path)).expect("its row");
    let (folder, aside) = (row.parent().unwrap(), disk.join("aside"));
    fs::rename(folder, &aside).unwrap();
    fs::write(folder, "in the way").unwrap();
    let response = api.post("/api/cache/set", &json!({"key": "k", "value": 2, "backend": "file"})).await;
    assert_eq!((response.status, &response.json()["outcome"]), (503, &json!("unknown")), "{}", response.text);
    fs::remove_file(folder).unwrap();
    fs::rename(&aside, folder).unwrap();
    healthy(&api).await;
    set(&api, "file", json!({"key": "k", "value": 3})).await;
}

/// Also checks that, even with a single replica, a removal is acknowledged only after its rows have been deleted.
#[tokio::test]
async fn rows_without_an_item_are_swept_and_those_of_a_former_run_count() {
    let mut cluster = start(1, files()).await;
    let api = cluster.api();
    for n in 0..20 {
        set(&api, "file", json!({"key": format!("k{n}"), "value": "from before the restart, and long enough"})).await;
    }
    // Expect 22 rows: the 20 items, and two rows in which the node records its ranges.
    let disk = disk(&cluster, 0);
    assert_eq!(rows(&disk).len(), 22, "a write is on the disk when it is answered");
    cluster.nodes[0].kill();
    // Plant an orphan: a row that no item of this cluster refers to.
    let files = Files::new(&disk).unwrap();
    let orphan = key("default", "nobodys");
    files.put(&[row(&orphan, stamp(1, 1), "of another cluster", None)]).await.unwrap();
    drop(files);
    cluster.restart(0);
    cluster.wait_healthy().await;
    assert_eq!(item(&api, "file", "nobodys").await, None);
    assert!(item(&api, "file", "k1").await.is_some());
    wait::until("the sweep", async || (rows(&disk).len() == 22).then_some(())).await;
    api.delete("/api/cache/delete/k1?backend=file").await.ok();
    assert_eq!(rows(&disk).len(), 21, "a removal is on the disk when it is answered");
    assert_eq!(item(&api, "file", "k2").await.expect("it is there")["size"], 42);
    api.post("/api/cache/invalidate", &json!({"pattern": "k*", "backend": "file"})).await.ok();
    assert_eq!(rows(&disk).len(), 2, "so are many");
}
