//! Tests of planned stops: maintenance mode, the votes of stopping nodes, and a feature level that is held back.

use ringhold_harness::{fleet::Fleet, process::command, wait};
use serde_json::json;

use crate::warm_restart::{resume, start, store, stored};

/// Runs a command against the fleet, and returns its standard output.
pub(crate) fn cli(fleet: &Fleet, line: &str) -> String {
    let mut command = command(fleet.folder(), &Vec::from_iter(line.split(' ')));
    let output = command.env("RINGHOLD_URL", fleet.api().base()).output().expect("the binary starts");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test]
async fn nodes_that_stop_in_turn_survive_the_loss_of_the_last_disk() {
    let mut fleet = start(3, &[("CACHE_MAX_ITEMS", "3000")]).await;
    store(&fleet.api(), "memory", 5_000).await;
    let before = stored(&fleet.api(), "memory").await;
    assert!(before < 5_000, "the nodes are full");
    assert!(cli(&fleet, "cluster maintenance on --for 30m").contains("maintenance mode is on"));

    (0..3).for_each(|number| fleet.terminate_together(&[number]));
    fleet.wipe(2);
    resume(&mut fleet, &[2, 1, 0]).await;

    assert_eq!(stored(&fleet.api(), "memory").await, before);
    for line in ["cluster status", "doctor"] {
        assert!(cli(&fleet, line).contains("maintenance for another"), "{line}");
    }
    cli(&fleet, "cluster maintenance off");
    assert_eq!(fleet.cluster().await["maintenance"], json!({"enabled": false, "seconds_left": 0}));
    assert_eq!(fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn a_node_that_is_exactly_at_its_limit_gets_all_items_back_after_the_loss_of_its_disk() {
    let mut fleet = start(3, &[]).await;
    store(&fleet.api(), "memory", 5_000).await;
    let held = [fleet.records(0).await, fleet.records(1).await, fleet.records(2).await];
    let mut order = [0, 1, 2];
    order.sort_by_key(|number| held[*number]);
    let fullest = order[2];
    cli(&fleet, &format!("config set max_items={}", held[fullest]));
    assert_eq!(fleet.api().get("/api/cache/config").await.ok()["config"]["max_items"], held[fullest]);
    assert!(cli(&fleet, "cluster maintenance on").contains("maintenance mode is on"));

    order.into_iter().for_each(|number| fleet.terminate_together(&[number]));
    fleet.wipe(fullest);
    resume(&mut fleet, &order).await;

    assert_eq!((stored(&fleet.api(), "memory").await, fleet.records(fullest).await), (5_000, held[fullest]));
}

#[tokio::test]
async fn the_timers_start_anew_when_the_mode_ends_and_a_loss_is_reported_after_a_restart() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"replication_factor": 1, "reset_after_s": 5})).await.ok();
    fleet.wait_settled().await;
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    fleet.terminate_together(&[(fleet.leader().await + 1) % 3]);
    api.post("/api/cluster/maintenance", &json!({"enabled": true, "seconds": 8})).await.ok();
    let began = std::time::Instant::now();

    wait::until("the ranges to be reset", async || {
        (fleet.cluster().await["ranges"]["resets"].as_u64()? > 0).then_some(())
    })
    .await;

    assert!(began.elapsed().as_secs() >= 11, "the reset came after {:?}", began.elapsed());
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    let running = Vec::from_iter(
        (0..3).filter(|number| fleet.members[*number].process.as_mut().is_some_and(|it| it.is_running())),
    );
    fleet.terminate_together(&running);
    resume(&mut fleet, &[0, 1, 2]).await;
    assert!(cli(&fleet, "doctor").contains("items were lost"));
}

#[tokio::test]
async fn three_voters_that_stop_together_leave_their_votes_to_the_three_nodes_that_stay() {
    let mut fleet = start(6, &[("RINGHOLD_PERSIST", "false")]).await;
    store(&fleet.api(), "memory", 300).await;
    let (cluster, leader) = (fleet.cluster().await, fleet.leader().await);
    let votes = |number: &usize| cluster["voters"].as_array().unwrap().contains(&json!(fleet.id_in(&cluster, *number)));
    let stopping = Vec::from_iter((0..6).filter(|number| *number != leader).filter(votes).take(2).chain([leader]));
    let staying = Vec::from_iter((0..6).filter(|number| !stopping.contains(number)));

    fleet.terminate_together(&stopping);

    wait::until("a leader among the nodes that stay", async || {
        let leader = fleet.cluster().await["leader"].as_u64();
        staying.iter().find(|number| fleet.id_in(&cluster, **number) == leader)
    })
    .await;
    assert_eq!(fleet.cluster().await["voters"].as_array().map(Vec::len), Some(3));
    assert_eq!(stored(&fleet.api(), "memory").await, 300);
}

#[tokio::test]
async fn one_node_holds_the_feature_level_back_until_its_setting_is_removed() {
    let mut fleet = start(3, &[("RINGHOLD_FEATURE_LEVEL", "7")]).await;
    for number in 0..3 {
        assert_eq!(fleet.cluster().await["feature_level"], 7);
        let report = cli(&fleet, "doctor");
        assert!(
            report.contains("leaves off: settings that cover") && !report.contains("upgrade not finished"),
            "{report}"
        );
        fleet.terminate_together(&[number]);
        fleet.members[number].environment.pop();
        resume(&mut fleet, &[number]).await;
    }
    wait::until("the level to rise", async || (fleet.cluster().await["feature_level"].as_u64()? > 7).then_some(()))
        .await;
}
