//! Network partitions, in one or both directions. The majority keeps serving, the minority rejects requests, and no
//! acknowledged write is lost after healing.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use ringhold_harness::{
    linear::clients::Clients,
    oracle::{probe::Probed, stats::Class},
    proxy::rule::{Party, Rule},
    wait,
};

use crate::ground::{Ground, Plan, options, sized, while_nothing_happens};

const PLAN: Plan = Plan { nodes: 5, routers: 2, replicas: 2, proxies: true };
/// The time within which the minority must stop serving: one lease duration, doubled for busy machines.
const REFUSES_MAX: Duration = Duration::from_millis(2 * 1_500);

#[tokio::test]
async fn an_isolated_minority_refuses_within_a_lease_and_nothing_is_lost_when_it_heals() {
    let ground = Ground::start(PLAN).await;
    let routers = ground.routers();
    let mut load = ground.load_through(&routers[..1], options()).await;
    let keys = (0..4).map(|n| format!("linear-{n}")).collect();
    let clients = Clients::start(&ground.fleet.routers()[..1], keys, Duration::from_millis(100));
    load.start();
    load.requests_of(while_nothing_happens()).await;

    // The minority consists of the leader, one other node and the second router.
    let state = ground.state().await;
    let leader = ground.leader().await;
    let small = [leader, (leader + 1) % PLAN.nodes];
    let (few, many): (Vec<usize>, Vec<usize>) = (0..PLAN.nodes).partition(|number| small.contains(number));
    let few: Vec<Party> = few.into_iter().map(Party::Node).chain([Party::Router(1)]).collect();
    let many: Vec<Party> = many.into_iter().map(Party::Node).chain([Party::Router(0)]).collect();
    load.restart_gaps();
    ground.fleet.network().cut(&few, &many);
    let cut = Instant::now();
    for number in small {
        let direct = ground.direct(number);
        let keys = load.hot_in(&ground.primaries_of(&state, number));
        let served = Cell::new(Duration::ZERO);
        wait::until("a node of the minority to refuse", async || {
            for key in &keys {
                let asked = cut.elapsed();
                // While the node still serves, the oracle checks that its values are correct.
                if load.probe(&direct, &state, *key, true).await == Probed::Served {
                    served.set(asked);
                    return None;
                }
            }
            Some(())
        })
        .await;
        let served = served.get();
        println!(
            "node {number} of the minority served a read asked for {} ms after the cut, and none since",
            served.as_millis()
        );
        assert!(served < REFUSES_MAX, "{served:?}");
    }
    let refused = ground.fleet.api_of(1).post("/api/cache/set", &serde_json::json!({"key": "k", "value": 1})).await;
    assert!(matches!(refused.status, 503 | 504), "{} {}", refused.status, refused.text);

    // The majority serves the ranges that have a replica on its side.
    let shared = state.ranges.iter().enumerate().filter(|(_, range)| {
        let numbers = range.in_sync.iter().map(|member| ground.number_of(&state, member.node));
        numbers.into_iter().any(|number| !small.contains(&number))
    });
    let shared = shared.map(|(range, _)| range).collect();
    load.requests_of(Duration::from_secs(sized(4, 15))).await;
    let report = load.report();
    println!(
        "through the majority, ranges with a copy there: longest gap for fresh reads {} ms, for writes {} ms",
        report.gap_in(Class::Fresh, &shared).as_millis(),
        report.gap_in(Class::Write, &shared).as_millis()
    );
    ground.fleet.network().heal();
    let healed = Instant::now();
    ground.wait_full().await;
    println!("all copies of all ranges were there {} ms after healing", healed.elapsed().as_millis());
    load.requests_of(while_nothing_happens()).await;
    load.stop().await;
    load.read_back().await;
    load.read_back_through(routers[1]).await;
    println!("two of five cut off, the leader among them:\n{}", load.report());
    clients.stop_and_check().await;
    load.report().assert_consistent();
    assert_eq!(ground.fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn cuts_in_one_direction_lose_nothing() {
    let ground = Ground::start(PLAN).await;
    let mut load = ground.load(options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    for (what, from_leader, to_leader) in [
        ("the leader does not hear a follower", false, true),
        ("a follower does not hear the leader", true, false),
        ("two followers, of which one does not hear the other", false, false),
    ] {
        let leader = ground.leader().await;
        let [one, other] = [(leader + 1) % PLAN.nodes, (leader + 2) % PLAN.nodes].map(Party::Node);
        let leader = Party::Node(leader);
        let (from, to) = match (from_leader, to_leader) {
            (true, _) => (leader, one),
            (_, true) => (one, leader),
            _ => (one, other),
        };
        load.restart_gaps();
        ground.fleet.network().set(from, to, Rule::Hold);
        load.requests_of(Duration::from_secs(sized(5, 20))).await;
        let report = load.report();
        println!(
            "{what}: longest gap for fresh reads {} ms, for writes {} ms",
            report.gap(Class::Fresh).as_millis(),
            report.gap(Class::Write).as_millis()
        );
        ground.fleet.network().heal();
        ground.wait_full().await;
        load.read_back().await;
    }
    load.stop().await;
    load.read_back().await;
    println!("cuts in one direction:\n{}", load.report());
    load.report().assert_consistent();
    assert_eq!(ground.fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn a_router_that_is_cut_off_from_one_node_is_served_by_the_others() {
    let ground = Ground::start(Plan { nodes: 3, ..PLAN }).await;
    let routers = ground.routers();
    let mut load = ground.load_through(&routers[..1], options()).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    let network = ground.fleet.network();
    network.set_both(Party::Router(0), Party::Node(1), Rule::Hold);
    load.requests_of(Duration::from_secs(sized(3, 20))).await;
    let report = load.report();
    println!("a router without way to one node:\n{report}");
    report.assert_no_read_failed();
    network.heal();
    // Delays with jitter may slow requests down, but must not cause wrong results.
    for from in 0..3 {
        for to in (0..3).filter(|to| *to != from) {
            let rule =
                Rule::Delay { by: Duration::from_millis(10 * (from as u64 + 1)), jitter: Duration::from_millis(20) };
            network.set(Party::Node(from), Party::Node(to), rule);
        }
    }
    load.requests_of(Duration::from_secs(sized(3, 20))).await;
    network.heal();
    load.stop().await;
    load.read_back().await;
    println!("then with delays that differ by direction:\n{}", load.report());
    load.report().assert_consistent();
}
