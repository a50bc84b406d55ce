//! Tests of nodes that start on an earlier copy of their data folder, or of their saved ranges.

use std::{fs, process::Command};

use ringhold_harness::{fleet::Fleet, wait};
use serde_json::json;

use crate::warm_restart::{file, resume, start, store, stored};

const ALL: [usize; 3] = [0, 1, 2];

fn copy_folder(fleet: &Fleet, number: usize) {
    let copied =
        Command::new("cp").arg("-a").arg(&fleet.members[number].data).arg(fleet.folder().join("copy")).status();
    assert!(copied.is_ok_and(|status| status.success()));
}

fn restore_folder(fleet: &mut Fleet, number: usize) {
    fleet.kill(&[number]);
    swap_folders(fleet, number);
}

fn swap_folders(fleet: &Fleet, number: usize) {
    fs::rename(&fleet.members[number].data, fleet.folder().join("current")).expect("the folder exists");
    fs::rename(fleet.folder().join("copy"), &fleet.members[number].data).expect("the copy exists");
}

fn assert_refuses_every_start(fleet: &mut Fleet, number: usize) {
    for _ in 0..3 {
        fleet.start_nodes(&[number]);
        assert_eq!(fleet.wait_end(number).code(), Some(1));
        let log = fleet.log(number);
        assert!(log.lines().last().is_some_and(|line| line.contains("is an outdated copy")), "{log}");
    }
}

/// Starts one node without a majority, and stops it cleanly once it has loaded its file.
async fn interrupt_start(fleet: &mut Fleet, number: usize) {
    fleet.start_nodes(&[number]);
    wait::until("the node to run Raft", async || fleet.get_from_node(number, "/health").await?.json()["node"].as_u64())
        .await;
    assert_eq!(fleet.terminate(number).code(), Some(0));
}

#[tokio::test]
async fn a_copy_from_before_the_last_start_never_serves() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    store(&api, "memory", 200).await;
    fleet.terminate_together(&ALL);
    copy_folder(&fleet, 0);
    resume(&mut fleet, &ALL).await;
    let id = fleet.id(0).await;
    api.post("/api/cache/invalidate", &json!({"pattern": "k1*"})).await.ok();
    restore_folder(&mut fleet, 0);
    wait::until("another leader", async || fleet.cluster().await["leader"].as_u64().filter(|leader| *leader != id))
        .await;

    assert_refuses_every_start(&mut fleet, 0);

    fleet.members[0].environment.push(("RINGHOLD_REJOIN".into(), "true".into()));
    resume(&mut fleet, &[0]).await;
    assert_eq!((fleet.id(0).await, stored(&api, "memory").await), (4, 89));
}

#[tokio::test]
async fn a_copy_from_when_the_node_was_alone_does_not_become_its_own_majority() {
    let mut fleet = start(1, &[]).await;
    store(&fleet.api(), "memory", 100).await;
    fleet.terminate_together(&[0]);
    copy_folder(&fleet, 0);
    resume(&mut fleet, &[0]).await;
    for _ in 0..2 {
        let joined = fleet.join(&[0]);
        fleet.wait_ready(joined).await;
    }
    wait::until("three voters", async || (fleet.cluster().await["voters"].as_array()?.len() == 3).then_some(())).await;
    fleet.wait_settled().await;
    restore_folder(&mut fleet, 0);
    wait::until("another leader", async || fleet.cluster().await["leader"].as_u64().filter(|leader| *leader != 1))
        .await;

    assert_refuses_every_start(&mut fleet, 0);

    assert_eq!(stored(&fleet.api(), "memory").await, 100);
}

#[tokio::test]
async fn the_leader_notices_a_log_that_went_backwards() {
    let mut fleet = start(3, &[]).await;
    let (api, follower) = (fleet.api(), (fleet.leader().await + 1) % 3);
    copy_folder(&fleet, follower);
    for seconds in 61..65 {
        api.patch("/api/cluster/settings", &json!({"rehome_after_s": seconds})).await.ok();
    }
    store(&api, "memory", 100).await;
    let term = fleet.cluster().await["term"].take();
    restore_folder(&mut fleet, follower);

    fleet.start_nodes(&[follower]);

    let is_refused = wait::until("the node to refuse its folder or to join", async || {
        let is_refused = fleet.log(follower).contains("is an outdated copy");
        let is_ready = fleet.get_from_node(follower, "/readyz").await.is_some_and(|response| response.status == 200);
        (is_refused || is_ready).then_some(is_refused)
    })
    .await;
    // A busy machine may cause an election, and a later leader does not know how long the log was.
    assert!(is_refused || fleet.cluster().await["term"] != term);
    assert!(!fleet.errors().iter().any(|error| error.contains("raft stopped") || error.contains("panicked")));
    if is_refused {
        fleet.wait_end(follower);
        fleet.wipe(follower);
        fs::rename(fleet.folder().join("current"), &fleet.members[follower].data).unwrap();
        resume(&mut fleet, &[follower]).await;
    }
}

#[tokio::test]
async fn a_copy_of_the_running_leader_with_older_rows_never_serves() {
    for is_crash in [false, true] {
        let mut fleet = start(3, &[("RUST_LOG", "info,ringhold_node::tiering::local::token=debug")]).await;
        let (api, leader) = (fleet.api(), fleet.leader().await);
        // In this mode the node stays a replica of its ranges, so its rows stay valid.
        api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
        copy_folder(&fleet, leader);
        store(&api, "file", 50).await;
        if is_crash {
            wait::until("a renewal", async || fleet.log(leader).contains("renewed the start token").then_some(()))
                .await;
            fleet.kill(&[leader]);
        } else {
            assert_eq!(fleet.terminate(leader).code(), Some(0));
        }
        swap_folders(&fleet, leader);

        assert_refuses_every_start(&mut fleet, leader);

        fleet.wipe(leader);

        resume(&mut fleet, &[leader]).await;
        assert_eq!(stored(&api, "file").await, 50);
    }
}

#[tokio::test]
async fn an_interrupted_start_keeps_a_valid_file_valid_and_a_used_one_void() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    store(&api, "memory", 200).await;
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    fleet.terminate_together(&ALL);
    let copies = ALL.map(|number| fs::read(file(&fleet, number)).unwrap());
    for number in ALL {
        interrupt_start(&mut fleet, number).await;
    }
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "memory").await, 200);

    fleet.kill(&ALL);
    for number in ALL {
        fs::write(file(&fleet, number), &copies[number]).unwrap();
        interrupt_start(&mut fleet, number).await;
    }
    resume(&mut fleet, &ALL).await;
    assert_eq!(stored(&api, "memory").await, 0);
}

#[tokio::test]
async fn a_start_on_a_copy_leaves_the_current_folder_usable() {
    let mut fleet = start(3, &[("RUST_LOG", "info,ringhold_node::tiering::local::token=debug")]).await;
    let api = fleet.api();
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    // A copy of the running node has the right boot count, so only its token gives it away.
    copy_folder(&fleet, 2);
    let renewals = || fleet.log(2).matches("renewed the start token").count();
    let before = renewals();
    store(&api, "file", 50).await;
    wait::until("a renewal", async || (renewals() > before).then_some(())).await;
    store(&api, "memory", 100).await;
    fleet.terminate_together(&ALL);
    // The new leader has entries that the current folder lacks, and offers them to the copy.
    fleet.start_nodes(&[0, 1]);
    fleet.wait_ready(0).await;
    swap_folders(&fleet, 2);
    assert_refuses_every_start(&mut fleet, 2);

    fleet.wipe(2);
    fs::rename(fleet.folder().join("current"), &fleet.members[2].data).unwrap();
    resume(&mut fleet, &[2]).await;
    assert_eq!(stored(&api, "memory").await, 100);
}
