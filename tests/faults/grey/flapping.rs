//! Links that are cut and healed repeatedly, faster than the cluster can converge.

use std::time::Duration;

use rand::{Rng, SeedableRng, rngs::StdRng};
use ringhold_harness::proxy::rule::{Party, Rule};

use super::{Grey, INTERRUPTED, PLAN};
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
