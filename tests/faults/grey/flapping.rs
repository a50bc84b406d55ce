//! Links that are cut and healed repeatedly, faster than the cluster can converge.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use ringhold_harness::{
    proxy::rule::{Party, Rule},
    wait,
};

use super::{Grey, INTERRUPTED, PLAN, Promise};
use crate::ground::sized;

#[tokio::test]
async fn links_that_come_and_go_lose_nothing_and_hold_up_little() {
    let mut grey = Grey::start().await;
    let mut random = StdRng::seed_from_u64(7);
    grey.begin();
    for _ in 0..sized(12, 100) {
        let one = random.random_range(0..PLAN.nodes);
        let other = (one + random.random_range(1..PLAN.nodes)) % PLAN.nodes;
        let network = grey.ground.fleet.network();
        match random.random_range(0..4) {
            0 => grey.set_links(one, Rule::Hold, Rule::Hold),
            1 => network.set(Party::Node(one), Party::Node(other), Rule::Hold),
            2 => network.set_both(Party::Node(one), Party::Node(other), Rule::Reset),
            _ => network.set_both(Party::Node(one), Party::Node(other), Rule::Hold),
        }
        grey.load.requests_of(Duration::from_millis(random.random_range(100..1_500))).await;
        network.heal();
        grey.load.requests_of(Duration::from_millis(random.random_range(50..500))).await;
    }
    grey.end("links are cut and healed again and again", INTERRUPTED).await;
    grey.finish().await;
}

#[tokio::test]
async fn a_node_that_keeps_lapsing_stops_holding_up_writes() {
    let mut grey = Grey::start().await;
    let leader = grey.ground.leader().await;
    let node = (leader + 1) % PLAN.nodes;
    let id = grey.ground.id_in(&grey.ground.state().await, node);
    for lapse in 1..=4 {
        if lapse == 4 {
            let health = grey.ground.fleet.get_from_node(leader, "/health").await.expect("the leader runs").text;
            assert!(health.contains(&format!("node {id} keeps losing its lease")), "{health}");
            grey.begin();
        }
        grey.set_links(node, Rule::Hold, Rule::Hold);
        grey.load.requests_of(Duration::from_secs(3)).await;
        grey.ground.fleet.network().heal();
        let has_lease = async || {
            let metrics = grey.ground.fleet.get_from_node(node, "/metrics").await?.text;
            metrics.contains("ringhold_node_ready 1\n").then_some(())
        };
        if lapse < 3 {
            wait::slowly_until("a new lease", has_lease).await;
        }
        grey.load.requests_of(Duration::from_secs(2)).await;
        assert!(lapse < 3 || has_lease().await.is_none());
    }
    grey.end("a node is cut off for the fourth time in a row", Promise { others: INTERRUPTED.at_rest, ..INTERRUPTED })
        .await;
    grey.finish().await;
}
