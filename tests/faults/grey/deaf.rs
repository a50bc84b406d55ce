//! One-way links: a node can send but not receive, or receive but not send.

use ringhold_harness::proxy::rule::{Party, Rule};

use super::{Grey, INTERRUPTED, PLAN, lasting};

#[tokio::test]
async fn a_link_that_carries_one_direction_holds_up_little() {
    let mut grey = Grey::start().await;
    for (fault, from, to) in [
        ("the leader does not hear a follower", 1, 0),
        ("a follower does not hear the leader", 0, 1),
        ("a follower does not hear another one", 1, 2),
    ] {
        let leader = grey.ground.leader().await;
        let [from, to] = [from, to].map(|behind| Party::Node((leader + behind) % PLAN.nodes));
        grey.begin();
        grey.ground.fleet.network().set(from, to, Rule::Hold);
        grey.lasts(lasting()).await;
        grey.end(fault, INTERRUPTED).await;
    }
    grey.finish().await;
}

#[tokio::test]
async fn a_node_that_is_deaf_or_mute_holds_up_little() {
    let mut grey = Grey::start().await;
    for (fault, behind, to_it, from_it) in [
        ("a follower hears nobody", 1, Rule::Hold, Rule::Pass),
        ("nobody hears a follower", 1, Rule::Pass, Rule::Hold),
        ("the leader hears nobody", 0, Rule::Hold, Rule::Pass),
        ("nobody hears the leader", 0, Rule::Pass, Rule::Hold),
    ] {
        let node = (grey.ground.leader().await + behind) % PLAN.nodes;
        grey.begin();
        grey.set_links(node, to_it, from_it);
        grey.lasts(lasting()).await;
        grey.end(fault, INTERRUPTED).await;
    }
    grey.finish().await;
}
