//! Machines that were replaced and stay down: they leave the cluster healthy, are removed, and may join again.

use ringhold_harness::{
    fleet::{Fleet, Member},
    process::free_address,
    wait,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::warm_restart::{store, stored};

const ITEMS: usize = 300;

/// Starts a node that is its own only seed, and three that join it.
async fn start() -> Fleet {
    let mut fleet = Fleet::prepare(1).with_flags(&["--ranges", "16", "--workers", "1"]);
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    for _ in 0..3 {
        let joined = fleet.join(&[0]);
        fleet.wait_refilled(joined).await;
    }
    fleet.wait_settled().await;
    store(&fleet.api(), "memory", ITEMS).await;
    set(&fleet, &json!({"rehome_after_s": 2})).await;
    fleet
}

async fn set(fleet: &Fleet, settings: &Value) {
    let api = fleet.api();
    wait::until("a leader", async || (api.patch("/api/cluster/settings", settings).await.status == 200).then_some(()))
        .await;
}

async fn wait_removed(fleet: &Fleet, id: u64) {
    let api = fleet.api();
    wait::until("the removal", async || (api.get("/api/cluster").await.json()["gone"] == json!([id])).then_some(()))
        .await;
}

async fn assert_joins_again(fleet: &Fleet, number: usize, former: &Value) {
    let cluster = wait::until("the machine to join again", async || {
        Some(fleet.cluster().await).filter(|cluster| fleet.id_in(cluster, number).is_some())
    })
    .await;
    fleet.wait_refilled(number).await;
    assert_eq!((fleet.id_in(&cluster, number), &cluster["cluster"]), (Some(5), &former["cluster"]));
    assert_eq!(stored(&fleet.api(), "memory").await, ITEMS);
}

#[tokio::test]
async fn a_replaced_founder_is_not_missed_is_removed_and_never_forms_another_cluster() {
    let mut fleet = start().await;
    let (api, before, id) = (fleet.api(), fleet.cluster().await, fleet.id(0).await);
    assert_eq!(before["settings"]["remove_after_s"], 3_600);
    fleet.kill(&[0]);
    let health = wait::until("the node to count as replaced", async || {
        let health = api.get("/health").await.json();
        (health["status"] == "healthy").then_some(health)
    })
    .await;
    assert!(health["notes"].to_string().contains(&format!("node {id} is down")), "{health}");
    assert_eq!(api.get("/api/cache/stats").await.ok()["complete"], true);
    let nodes = fleet.cluster().await["nodes"].take();
    assert_eq!((&nodes[0]["id"], &nodes[0]["state"]), (&json!(id), &json!("down")));

    set(&fleet, &json!({"remove_after_s": 1})).await;
    wait_removed(&fleet, id).await;
    let audit = api.get("/api/audit").await.ok().to_string();
    assert!(audit.contains("node.remove") && audit.contains("\"leader\""), "{audit}");

    set(&fleet, &json!({"remove_after_s": 0})).await;
    fleet.start_nodes(&[0]);
    assert_joins_again(&fleet, 0, &before).await;
    fleet.terminate(0);
    fleet.start_nodes(&[0]);
    fleet.wait_ready(0).await;
    assert_eq!(fleet.id(0).await, 5);
}

#[tokio::test]
async fn a_machine_that_was_removed_while_it_stood_still_joins_again_without_a_restart() {
    let fleet = start().await;
    let (before, id) = (fleet.cluster().await, fleet.id(3).await);
    fleet.process(3).stall();
    set(&fleet, &json!({"remove_after_s": 1})).await;
    wait_removed(&fleet, id).await;
    set(&fleet, &json!({"remove_after_s": 0})).await;
    fleet.process(3).signal(Signal::CONT);
    assert_joins_again(&fleet, 3, &before).await;
}

#[tokio::test]
async fn a_machine_that_was_removed_before_it_got_the_log_joins_again() {
    let mut fleet = start().await;
    // Nothing listens at the address that the node advertises.
    let (rpc, listen, health) = (free_address(), free_address(), free_address());
    let (formation, data) = (["--join".into(), fleet.address(0)], fleet.folder().join("unreachable"));
    let name = "unreachable".into();
    fleet.members.push(Member { name, rpc, listen, health, formation, data, environment: Vec::new(), process: None });
    fleet.start_nodes(&[4]);
    wait::until("the registration", async || fleet.log(4).contains("registered with the cluster").then_some(())).await;
    fleet.kill(&[4]);
    set(&fleet, &json!({"remove_after_s": 1})).await;
    wait_removed(&fleet, 5).await;
    set(&fleet, &json!({"remove_after_s": 0})).await;
    fleet.members[4].listen = rpc;
    fleet.start_nodes(&[4]);
    fleet.wait_ready(4).await;
}

#[tokio::test]
async fn settings_that_were_read_during_an_upgrade_can_be_sent_back() {
    let fleet = crate::warm_restart::start(1, &[("RINGHOLD_FEATURE_LEVEL", "7")]).await;
    let mut settings = fleet.api().get("/api/cluster/settings").await.ok()["settings"].take();
    settings["rehome_after_s"] = json!(77);
    assert_eq!(fleet.api().patch("/api/cluster/settings", &settings).await.ok()["settings"], settings);
}
