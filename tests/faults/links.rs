//! Routers that cannot reach some nodes, and how operators learn about bad links.

use std::time::Duration;

use ringhold_harness::{
    fleet::Fleet,
    oracle::stats::Class,
    proxy::rule::{Party, Rule},
    wait,
};
use serde_json::{Value, json};

use crate::{
    grey::late,
    ground::{Ground, Plan, options, writes_back_max},
};

const PLAN: Plan = Plan { nodes: 3, routers: 2, replicas: 2, proxies: true };

/// Waits until exactly these checks of a router's readiness fail.
async fn wait_for_failed_checks(fleet: &Fleet, router: usize, expected: &[&str]) {
    wait::slowly_until(&format!("router {router} to fail {expected:?}"), async || {
        let response = fleet.api_of(router).get("/readyz?verbose").await;
        let checks = response.json()["checks"].as_array()?.clone();
        let failed: Vec<Value> =
            checks.into_iter().filter(|check| check["ok"] == false).map(|check| check["name"].clone()).collect();
        (failed == expected && (response.status == 200) == expected.is_empty()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_router_that_is_cut_from_a_node_steps_aside_while_another_reaches_all() {
    let ground = Ground::start_sharing(PLAN, &[]).await;
    let (fleet, node) = (&ground.fleet, ground.leader().await);
    let (id, other, keys) = (fleet.id(node).await, (node + 1) % PLAN.nodes, fleet.keys_by_owner(1).await);
    fleet.network().cut(&[Party::Router(0)], &[Party::Node(node)]);
    wait_for_failed_checks(fleet, 0, &["links"]).await;
    wait_for_failed_checks(fleet, 1, &[]).await;
    fleet.api().set(&keys[other][0], json!("it keeps serving")).await;
    let (_, told) = fleet.doctor();
    assert!(told.contains("but other nodes reach it") && !told.contains("cluster remove"), "{told}");
    let metrics = fleet.api().get("/metrics").await.text;
    assert!(metrics.contains(&format!("ringhold_peer_reachable{{peer=\"{id}\"}} 0")), "{metrics}");

    fleet.network().cut(&[Party::Router(1)], &[Party::Node(other)]);
    wait_for_failed_checks(fleet, 0, &[]).await;
    fleet.network().set_both(Party::Router(0), Party::Node(node), Rule::Pass);
    wait_for_failed_checks(fleet, 1, &["links"]).await;
    fleet.routers()[0].process.stall();
    wait_for_failed_checks(fleet, 1, &[]).await;
}

#[tokio::test]
async fn doctor_names_a_distant_node_and_calls_a_dead_one_down() {
    let mut ground = Ground::start_sharing(PLAN, &[]).await;
    let node = (ground.leader().await + 1) % PLAN.nodes;
    let id = ground.fleet.id(node).await;
    (0..PLAN.nodes).for_each(|other| ground.fleet.network().set_both(Party::Node(node), Party::Node(other), late(100)));
    let note = format!("a round trip to node {id} takes about");
    wait::slowly_until("the note", async || ground.fleet.doctor().1.contains(&note).then_some(())).await;
    ground.fleet.kill(&[node]);
    let (_, told) = ground.fleet.doctor();
    assert!(told.contains(&format!("down node {id}")) && !told.contains("unreachable from"), "{told}");
}

#[tokio::test]
async fn machines_that_are_switched_off_do_not_delay_a_failover() {
    let mut ground = Ground::start(Plan { routers: 1, ..PLAN }).await;
    let mut load = ground.load(options()).await;
    // A drained node has neither ranges nor a vote, but routers still know it.
    for _ in 0..6 {
        let node = ground.fleet.join(&[0]);
        ground.fleet.wait_ready(node).await;
        let id = ground.fleet.id(node).await;
        ground.fleet.api().post(&format!("/api/cluster/nodes/{id}/drain"), &json!({})).await.ok();
        ground.wait_settled().await;
        ground.fleet.network().cut(&[Party::Router(0)], &[Party::Node(node)]);
        ground.fleet.kill(&[node]);
    }
    load.start();
    for node in 0..PLAN.nodes {
        ground.fleet.kill(&[node]);
        load.requests_of(Duration::from_secs(1)).await;
        ground.wait_taken_over(&[node]).await;
        ground.restart(node).await;
    }
    load.stop().await;
    let (report, pause) = (load.report(), load.report().gap(Class::Write));
    report.assert_consistent();
    report.assert_unless_starved(pause <= writes_back_max(), &format!("writes paused for {pause:?}"));
}
