//! Tests that a node starts from a folder in which release 0.2.0 purged the log and then crashed before the leader's
//! snapshot was on disk.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use ringhold_raft::{
    Compaction, StoreKind, Survivor,
    store::{LogDisk, Meta, RedbDisk, SledDisk},
};

use crate::cluster::{Cluster, assert_keeps_holding, must_write, wait_for};

#[test]
fn a_node_without_any_snapshot_catches_up_and_elects_nobody_who_lacks_its_purged_entries() {
    restart_after_interrupted_install(StoreKind::Sled, 0);
}

#[test]
fn a_node_with_an_older_snapshot_catches_up_and_elects_nobody_who_lacks_its_purged_entries() {
    restart_after_interrupted_install(StoreKind::Redb, 1);
}

#[test]
fn taking_all_votes_leaves_no_gap_in_a_log_that_ends_before_its_snapshot() {
    let mut cluster = Cluster::of_seeds(1);
    cluster.compaction = Compaction { snapshot_after: 20, keep: 1_000 };
    cluster.start_all();
    cluster.wait_healthy();
    for n in 0..30 {
        must_write(&cluster.handle(0), &format!("n{n}"));
    }
    let (data, folder) = (cluster.folder(0), raft_folder(&cluster.folder(0)));
    let is_complete = |path: &PathBuf| path.extension().is_none_or(|extension| extension != "tmp");
    wait_for("a snapshot", || sorted_entries(&folder.join("snapshots")).iter().any(is_complete));
    cluster.stop(0);
    let disk = open(cluster.store, &folder);
    disk.truncate(3).unwrap();
    disk.sync().unwrap();
    drop(disk);

    let survivor = Survivor::open(&data).unwrap();
    let (term, index) = survivor.log_end();
    survivor.take_all_votes(&[], Vec::new()).unwrap();
    let end = Survivor::open(&data).unwrap().log_end();
    assert!(end.0 > term && end.1 == index + 1, "{end:?}");
}

fn restart_after_interrupted_install(store: StoreKind, snapshots_kept: usize) {
    let mut cluster = Cluster::of_seeds(3);
    (cluster.store, cluster.compaction) = (store, Compaction { snapshot_after: 20, keep: 2 });
    cluster.start_all();
    cluster.wait_healthy();
    let behind = cluster.follower();
    cluster.stop(behind);
    for n in 0..70 {
        must_write(&cluster.handle(cluster.running()[0]), &format!("n{n}"));
    }
    let whole = cluster.leader();
    let crashed = cluster.running().into_iter().find(|at| *at != whole).unwrap();
    cluster.stop(whole);
    cluster.stop(crashed);
    // The node may just have been elected, and a former leader's log is not rewound. A start ends its leadership.
    cluster.start(crashed);
    wait_for("Raft to start", || cluster.handle(crashed).status().term > 0);
    cluster.stop(crashed);

    // Recreate that folder: the log ends at its purge marker, the commit marker is far behind, and no snapshot reaches
    // the purge marker.
    let folder = raft_folder(&cluster.folder(crashed));
    let committed = open(store, &raft_folder(&cluster.folder(behind))).meta(Meta::Committed).unwrap().unwrap();
    let disk = open(store, &folder);
    disk.truncate(0).unwrap();
    disk.put_meta(Meta::Committed, committed).unwrap();
    disk.sync().unwrap();
    drop(disk);
    for snapshot in &sorted_entries(&folder.join("snapshots"))[snapshots_kept..] {
        fs::rename(snapshot, snapshot.with_extension("snapshot.tmp")).unwrap();
    }

    cluster.start(crashed);
    cluster.start(behind);
    assert_keeps_holding("two nodes that lack committed entries have no leader", Duration::from_secs(2), || {
        assert!(!cluster.is_finished(crashed), "the node does not start");
        cluster.handles().iter().all(|handle| handle.status().leader.is_none())
    });
    cluster.start(whole);
    cluster.wait_healthy();
    assert!(cluster.handle(crashed).state().namespace_id("n69").is_some());
}

fn raft_folder(data: &Path) -> PathBuf {
    sorted_entries(data).into_iter().find(|path| path.join("snapshots").exists()).unwrap()
}

fn sorted_entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn open(store: StoreKind, raft_folder: &Path) -> Box<dyn LogDisk> {
    let folder = raft_folder.join(format!("log-{}", store.name()));
    match store {
        StoreKind::Sled => Box::new(SledDisk::open(&folder).unwrap()),
        StoreKind::Redb => Box::new(RedbDisk::open(&folder).unwrap()),
    }
}
