//! Tests of addresses that lead to another node or cluster than before.

use ringhold_harness::{fleet::Fleet, wait};
use serde_json::json;

use crate::warm_restart::{resume, start, store, stored};

/// Makes two stopped nodes exchange their addresses, by exchanging their data folders.
fn exchange(fleet: &mut Fleet, one: usize, other: usize) {
    let [one, other] = fleet.members.get_disjoint_mut([one, other]).expect("two nodes");
    std::mem::swap(&mut one.data, &mut other.data);
}

#[tokio::test]
async fn nodes_exchange_their_addresses_behind_a_running_router() {
    let mut fleet = start(3, &[]).await;
    store(&fleet.api(), "memory", 200).await;
    fleet.terminate_together(&[0, 1, 2]);
    exchange(&mut fleet, 0, 1);
    exchange(&mut fleet, 1, 2);

    resume(&mut fleet, &[0, 1, 2]).await;

    assert_eq!(stored(&fleet.api(), "memory").await, 200);
    store(&fleet.api(), "memory", 300).await;
}

#[tokio::test]
async fn an_empty_node_at_the_address_of_a_late_one_destroys_no_replica() {
    let mut fleet = start(5, &[]).await;
    store(&fleet.api(), "memory", 1_000).await;
    let lost = fleet.id(4).await;
    fleet.api().post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    let placement = fleet.cluster().await["placement"].take();
    let partner =
        placement.as_array().unwrap().iter().find(|group| group["primary"] == lost).unwrap()["copies"][0].as_u64();
    let cluster = fleet.cluster().await;
    let late = (0..4).find(|number| fleet.id_in(&cluster, *number) == partner).unwrap();
    fleet.terminate_together(&[late, 4]);
    fleet.wipe(4);
    exchange(&mut fleet, late, 4);

    fleet.start_nodes(&[late]);
    wait::until("the empty node to be put off", async || {
        fleet.log(late).contains("shares ranges with other nodes").then_some(())
    })
    .await;
    fleet.start_nodes(&[4]);

    wait::until("the late node to resume", async || fleet.log(4).contains("resumed all saved ranges").then_some(()))
        .await;
    fleet.api().post(&format!("/api/cluster/nodes/{lost}/remove"), &json!({})).await.ok();
    fleet.wait_ready(late).await;
    resume(&mut fleet, &[]).await;
    assert_eq!(stored(&fleet.api(), "memory").await, 1_000);
}

#[tokio::test]
async fn a_starting_router_names_both_clusters_and_a_running_one_keeps_its_own() {
    let mut fleet = start(3, &[]).await;
    store(&fleet.api(), "memory", 100).await;
    let id = fleet.cluster().await["cluster"].take();
    fleet.terminate_together(&[0]);
    fleet.wipe(0);
    fleet.members[0].formation[1] = fleet.members[0].rpc.to_string();
    fleet.start_nodes(&[0]);
    fleet.wait_ready(0).await;

    let router = fleet.add_router(&[], &[]).await;

    let readiness = wait::until("the router to see both clusters", async || {
        Some(fleet.api_of(router).get("/readyz?verbose").await.json().to_string())
            .filter(|text| text.contains("several clusters"))
    })
    .await;
    assert!(
        readiness.contains(id.as_str().unwrap()) && readiness.contains(&format!("at {}", fleet.members[0].rpc)),
        "{readiness}"
    );
    assert_eq!(stored(&fleet.api(), "memory").await, 100);
    let warnings = wait::until("a warning about the other cluster", async || {
        Some(fleet.get_from_node(1, "/health").await?.json()["warnings"].to_string())
            .filter(|text| text.contains("another cluster"))
    })
    .await;
    assert!(warnings.contains("Keep this node's folder"), "{warnings}");

    fleet.kill(&[0]);
    wait::until("the router to serve", async || {
        (fleet.api_of(router).get("/readyz").await.status == 200).then_some(())
    })
    .await;
}
