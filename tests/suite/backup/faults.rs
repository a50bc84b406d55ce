//! Backups and restores that run into a failure halfway.

use std::fs;

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    wait,
};
use ringhold_model::cluster::SettingsPatch;
use rustix::process::Signal;
use serde_json::json;

use super::{
    Shell, assert_filled, assert_says, fill, finish,
    gate::{Gate, Hold, Then},
    one_node, set_quota,
};

/// The number of items, which is more than fit in one block of a backup.
const ITEMS: usize = 2_500;
const EXPORT: Hold = Hold { path: "/api/cache/export", numbers: (1, 1), then: Then::Forward };
const SECOND_IMPORT: Hold = Hold { path: "/api/cache/import", numbers: (2, 2), then: Then::Forward };

#[tokio::test]
async fn both_commands_outlast_the_death_of_the_leader() {
    let (mut source, mut target, shell) =
        (Cluster::start_for_faults().await, Cluster::start_for_faults().await, Shell::new());
    source.settled().await;
    fill(&source.api(), ITEMS).await;
    // Besides killing the leader, cut off the first export response after the backup has written one block of items.
    // The retried export must not write that block again.
    let hold = Hold { then: Then::CutResponse, ..EXPORT };
    for (cluster, line, hold) in [(&mut source, "backup all", hold), (&mut target, "restore all", SECOND_IMPORT)] {
        cluster.settled().await;
        let gate = Gate::start(&cluster.api(), hold).await;
        let command = shell.start(&gate.url, line);
        gate.reached().await;
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        gate.open();
        assert_says(&finish(command, 0).await, &[" 2500 items"]);
    }
    assert_filled(&target.api(), ITEMS).await;
}

#[tokio::test]
async fn a_backup_that_lacks_a_node_is_not_written_and_deletes_no_older_one() {
    let settings = SettingsPatch { replication_factor: Some(1), ..SettingsPatch::default() };
    let (mut cluster, shell) = (Cluster::start_with(Options { settings, ..Options::for_faults() }).await, Shell::new());
    let api = cluster.api();
    fill(&api, 200).await;
    fs::create_dir(shell.path("backups")).unwrap();
    shell.run(&api, "backup backups", 0).await;
    let files = || fs::read_dir(shell.path("backups")).unwrap().map(|file| file.unwrap().path()).collect::<Vec<_>>();
    let (good, victim) = (files(), cluster.follower().await);

    let gate = Gate::start(&api, EXPORT).await;
    let backup = shell.start(&gate.url, "backup backups --keep 1");
    gate.reached().await;
    // Restart a node while the backup waits. The export then covers all ranges, but that node's ranges have been reset
    // to empty, so the backup must fail.
    cluster.nodes[victim].kill();
    cluster.restart(victim);
    wait::until("a reset", async || cluster.state().ranges.iter().any(|range| range.resets > 0).then_some(())).await;
    gate.open();
    assert_says(&finish(backup, 1).await, &["no backup was written", "lost all their replicas"]);

    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    assert_says(
        &shell.run(&api, "backup backups --keep 1 --timeout 8", 1).await,
        &["no backup was written", "incomplete"],
    );
    assert_eq!(files(), good);
}

#[tokio::test]
async fn an_interrupted_restore_can_be_repeated() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    fill(&source.api(), ITEMS).await;
    set_quota(&source.api(), "default", json!({"max_items": 2_000})).await;
    let gate = Gate::start(&source.api(), Hold { then: Then::RateLimit, ..EXPORT }).await;
    gate.open();
    finish(shell.start(&gate.url, "backup all"), 0).await;

    let api = target.api();
    let quota = async || api.get("/api/namespaces").await.ok()["namespaces"][0]["quota"]["max_items"].clone();
    let gate = Gate::start(&api, SECOND_IMPORT).await;
    let restore = shell.start(&gate.url, "restore all");
    gate.reached().await;
    restore.signal(Signal::INT);
    assert_says(&finish(restore, 1).await, &["incomplete", "--on-conflict"]);
    assert_eq!(quota().await, 2_000);

    let gate = Gate::start(&api, SECOND_IMPORT).await;
    let mut restore = shell.start(&gate.url, "restore all --on-conflict skip");
    gate.reached().await;
    restore.kill();

    assert_says(&shell.run(&api, "restore all --on-conflict skip", 0).await, &["500 of 2500 items; 2000 existed"]);
    assert_filled(&api, ITEMS).await;
    assert_eq!(quota().await, 2_000);
}

#[tokio::test]
async fn an_export_that_makes_progress_is_retried_beyond_the_timeout() {
    let (source, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    fill(&source.api(), ITEMS).await;
    // Cut off the first 12 export responses. The pauses between that many retries add up to more than `--timeout 5`.
    let gate = Gate::start(&source.api(), Hold { numbers: (1, 12), then: Then::CutResponse, ..EXPORT }).await;
    gate.open();
    assert_says(&finish(shell.start(&gate.url, "backup all --timeout 5"), 0).await, &["Saved 2500 items"]);
}

#[tokio::test]
async fn the_ttls_of_the_first_release_count_from_the_backup() {
    let (source, target, shell) =
        (Cluster::start_with(one_node()).await, Cluster::start_with(one_node()).await, Shell::new());
    let api = source.api();
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 900})).await.ok();
    let gate = Gate::start(&api, Hold { then: Then::AsFirstRelease, ..EXPORT }).await;
    gate.open();
    finish(shell.start(&gate.url, "backup all"), 0).await;

    let ttl = async |api: &Api| api.get("/api/cache/get/k").await.ok()["cache_item"]["ttl"].as_u64().expect("a TTL");
    let after_backup = ttl(&api).await;
    wait::until("the TTL to run", async || (ttl(&api).await + 3 <= after_backup).then_some(())).await;
    let in_source = ttl(&api).await;
    shell.run(&target.api(), "restore all", 0).await;
    // An export rounds TTLs up to whole seconds.
    assert!(ttl(&target.api()).await <= in_source + 1);
}
