//! This build beside clusters, nodes and routers that are below the oldest feature level at which it runs.

use std::path::PathBuf;

use ringhold_harness::{client::Api, process::binary, wait};
use ringhold_model::FeatureLevel;
use serde_json::json;

use super::{PLAN, PREVIOUS, release};
use crate::ground::Ground;

const ITEMS: usize = 50;
const LEVEL: FeatureLevel = FeatureLevel(6);
const WAY_OUT: &str = "upgrade all nodes and routers to 0.6.0";

/// Starts a cluster of an earlier release at [`LEVEL`], and stores items in it.
async fn old_cluster(old: PathBuf) -> Ground {
    let ground = Ground::start_prepared(PLAN, &["--persist", "true"], |fleet| {
        fleet.binary = old;
        fleet.members.iter_mut().for_each(|member| member.environment = holding_the_level());
    })
    .await;
    for n in 0..ITEMS {
        ground.fleet.api().set(&format!("k{n}"), json!(n)).await;
    }
    ground
}

fn holding_the_level() -> Vec<(String, String)> {
    vec![("RINGHOLD_FEATURE_LEVEL".into(), LEVEL.to_string())]
}

async fn assert_items(api: &Api) {
    for n in 0..ITEMS {
        assert_eq!(api.value(&format!("k{n}")).await, Some(json!(n)));
    }
}

/// Starts a stopped node with this build, and without the setting that holds the level.
fn start_new(ground: &mut Ground, number: usize) {
    ground.fleet.members[number].environment.clear();
    let old = std::mem::replace(&mut ground.fleet.binary, binary().into());
    ground.fleet.start_nodes(&[number]);
    ground.fleet.binary = old;
}

/// Waits until a node's health names the way out, and checks that it is not ready.
async fn wait_refusal(ground: &Ground, number: usize) {
    wait::until("the node to name the way out", async || {
        ground.fleet.get_from_node(number, "/health").await?.text.contains(WAY_OUT).then_some(())
    })
    .await;
    assert!(ground.fleet.get_from_node(number, "/readyz").await.is_some_and(|response| response.status == 503));
}

/// Checks that a replaced node, a joining node and a router of this build do not serve, and that the cluster is as it was after
/// they are gone.
async fn assert_rollout_stops(ground: &mut Ground) {
    assert_eq!(ground.fleet.terminate(0).code(), Some(0));
    start_new(ground, 0);
    wait_refusal(ground, 0).await;

    let old = std::mem::replace(&mut ground.fleet.binary, binary().into());
    let joined = ground.fleet.join(&[1]);
    wait_refusal(ground, joined).await;
    ground.fleet.terminate_together(&[joined]);
    let router = ground.fleet.add_router(&[], &[]).await;
    let api = ground.fleet.api_of(router);
    wait::until("the router to name the way out", async || {
        api.get("/health").await.text.contains(WAY_OUT).then_some(())
    })
    .await;
    assert_eq!((api.get("/readyz").await.status, api.get("/api/cache/get/k1").await.status), (503, 503));
    assert_items(&ground.fleet.api()).await;

    ground.fleet.terminate_together(&[0]);
    (ground.fleet.binary, ground.fleet.members[0].environment) = (old, holding_the_level());
    ground.restart(0).await;
    ground.wait_settled().await;
    let state = ground.state().await;
    assert_eq!((state.level, state.nodes.len()), (LEVEL, PLAN.nodes));
    assert_items(&ground.fleet.api()).await;
}

/// Stops all nodes and starts them with this build, and checks the items through the router that [`assert_rollout_stops`] has left.
async fn assert_full_stop_upgrades(ground: &mut Ground) {
    ground.fleet.terminate_together(&[0, 1, 2]);
    (0..PLAN.nodes).for_each(|number| start_new(ground, number));
    for number in 0..PLAN.nodes {
        ground.fleet.wait_ready(number).await;
    }
    wait::until("the level to rise", async || (ground.state().await.level == FeatureLevel::CURRENT).then_some(()))
        .await;
    let api = ground.fleet.api_of(PLAN.routers);
    ringhold_harness::status::wait_healthy(&api).await;
    assert_items(&api).await;
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_at_a_held_level_needs_a_stop_of_all_nodes() {
    let mut ground = old_cluster(release(PREVIOUS)).await;
    assert_rollout_stops(&mut ground).await;
    assert_full_stop_upgrades(&mut ground).await;
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_at_a_held_level_raises_nothing_when_the_new_node_wins_an_election() {
    let mut ground = old_cluster(release(PREVIOUS)).await;
    ground.fleet.terminate_together(&[0]);
    start_new(&mut ground, 0);
    wait_refusal(&ground, 0).await;
    // Node 1 misses an entry, so only the new node can lead once node 2 is gone.
    ground.fleet.kill(&[1]);
    ground.settings_when_possible(&json!({"rehome_after_s": 77})).await;
    ground.fleet.kill(&[2]);
    ground.fleet.start_nodes(&[1]);
    wait::until("the new node to step down", async || {
        ground.fleet.log(0).contains("because another runs an earlier release").then_some(())
    })
    .await;
    ground.fleet.start_nodes(&[2]);
    ground.fleet.wait_ready(2).await;
    ground.settings_when_possible(&json!({"reset_after_s": 66})).await;
    let state = ground.state().await;
    assert_eq!((state.level, state.settings.rehome_after_s), (LEVEL, 77));
    wait_refusal(&ground, 0).await;
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_8160781_needs_a_stop_of_all_nodes_and_routers() {
    let mut ground = old_cluster(release("8160781")).await;
    assert_rollout_stops(&mut ground).await;
    assert_full_stop_upgrades(&mut ground).await;
    // The old routers still run.
    let api = ground.fleet.api_of(PLAN.routers);
    wait::until("the health to name the old routers", async || {
        api.get("/health").await.text.contains("is refused, because it runs at feature level 6").then_some(())
    })
    .await;
    assert_eq!(ground.fleet.api().get("/api/cache/get/k1").await.status, 503);
}
