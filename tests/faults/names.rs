//! Nodes that know each other by name start, move and lose their name servers.

use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use ringhold_harness::{fleet::Fleet, names::Names, wait};
use serde_json::json;

use crate::ground::{Ground, Plan};

const PLAN: Plan = Plan { nodes: 3, routers: 1, replicas: 2, proxies: false };

#[tokio::test]
async fn a_cluster_forms_with_lookups_of_ten_seconds_and_names_the_cause() {
    let ground = Ground::start_sharing_prepared(PLAN, |fleet| {
        fleet.use_names();
        fleet.names().delay(10);
    })
    .await;
    ground.fleet.api().set("key", json!(1)).await;
    wait::slowly_until("doctor to name DNS", async || {
        let (is_ok, told) = ground.fleet.doctor();
        (!is_ok && told.contains("the DNS lookup of node-")).then_some(())
    })
    .await;
    let log = ground.fleet.log(0);
    assert!(log.contains(&format!("the DNS lookup of {} is slow", ground.fleet.address(1))), "{log}");
    ground.fleet.names().delay(0);
    wait::slowly_until("the warning to end", async || {
        (!ground.fleet.api().get("/health").await.text.contains("DNS")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn nodes_that_swap_their_addresses_are_not_taken_for_each_other() {
    let place = |fleet: &mut Fleet, number: usize, host: u8| {
        let address = (IpAddr::from([127, 0, 0, host]), fleet.members[0].rpc.port()).into();
        (fleet.members[number].rpc, fleet.members[number].listen) = (address, address);
    };
    let publish = |fleet: &Fleet| {
        fleet.members.iter().for_each(|member| fleet.names().point(&format!("{}.test", member.name), member.rpc.ip()))
    };
    let mut ground = Ground::start_sharing_prepared(Plan { replicas: 3, ..PLAN }, |fleet| {
        (1..3).for_each(|number| place(fleet, number, number as u8 + 1));
        fleet.use_names();
        publish(fleet);
    })
    .await;
    let fleet = &mut ground.fleet;
    fleet.api().set("key", json!(1)).await;
    fleet.names().fail();
    fleet.kill_together(&[1, 2]);
    place(fleet, 1, 3);
    place(fleet, 2, 2);
    fleet.start_nodes(&[1, 2]);
    for number in [1, 2] {
        wait::until("the node to run", async || fleet.get_from_node(number, "/livez").await).await;
    }
    let cluster = fleet.cluster().await;
    assert_eq!(
        cluster["nodes"].as_array().unwrap().iter().filter(|node| node["is_alive"] == true).count(),
        1,
        "{cluster}"
    );
    publish(fleet);
    fleet.names().delay(0);
    fleet.wait_refilled(1).await;
    fleet.wait_refilled(2).await;
    assert_eq!(fleet.api().value("key").await, Some(json!(1)));
}

#[tokio::test]
async fn a_node_that_responds_without_a_lease_is_reported_and_keeps_its_ranges_ten_times_as_long() {
    let mut ground = Ground::start_sharing_prepared(Plan { replicas: 1, ..PLAN }, Fleet::use_names).await;
    let node = (ground.leader().await + 1) % PLAN.nodes;
    let (id, own_names) = (ground.fleet.id(node).await, Names::new(&ground.fleet.folder().join("own")));
    own_names.fail();
    let killed_at = Instant::now();
    ground.fleet.kill(&[node]);
    ground.fleet.members[node].environment = own_names.environment();
    ground.fleet.start_nodes(&[node]);
    let warning = format!("node {id} responds to the leader but holds no lease");
    wait::slowly_until("the report", async || {
        ground.fleet.api().get("/health").await.text.contains(&warning).then_some(())
    })
    .await;
    ground.settings_when_possible(&json!({"reset_after_s": 2})).await;
    wait::slowly_until("the reset", async || (ground.cluster().await?["ranges"]["resets"] != 0).then_some(())).await;
    assert!(killed_at.elapsed() > Duration::from_secs(20));
}
