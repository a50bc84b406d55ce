//! A large cluster of real processes grows, and loses its leader and then a zone, under a light checked load.

use std::time::Instant;

use ringhold_harness::{oracle::options::Options, process::command, wait};

use crate::ground::{Ground, Plan, options, while_nothing_happens};

const FOUNDERS: usize = 40;
const ADDED: usize = 10;
const ZONES: usize = 3;

fn in_zone(number: usize) -> Vec<(String, String)> {
    vec![("RINGHOLD_ZONE".to_owned(), format!("zone-{}", number % ZONES))]
}

/// Returns the output of a command of the CLI, which must succeed.
fn run(ground: &Ground, words: &[&str]) -> String {
    let output = command(ground.fleet.folder(), words)
        .env("RINGHOLD_URL", &ground.fleet.routers()[0].url)
        .output()
        .expect("the CLI starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

/// Waits until `nodes` nodes hold replicas, and all ranges are where they belong.
async fn wait_spread(ground: &Ground, nodes: usize) {
    wait::slowly_until("all nodes to hold replicas", async || {
        let cluster = ground.cluster().await?;
        let planned = cluster["nodes"].as_array()?.iter().filter(|node| node["planned_ranges"].as_u64() > Some(0));
        (planned.count() == nodes).then_some(())
    })
    .await;
    ground.wait_settled().await;
}

#[tokio::test]
#[ignore = "needs a release build and two idle cores"]
async fn forty_nodes_grow_to_fifty_and_lose_their_leader_and_a_zone() {
    let mut since = Instant::now();
    let mut lap = |step: &str| println!("{step}: {:.1?}", std::mem::replace(&mut since, Instant::now()).elapsed());
    let plan = Plan { nodes: FOUNDERS, routers: 1, replicas: 2, proxies: false };
    let mut ground = Ground::start_prepared(plan, &["--cache-max-items", "0", "--ranges", "1024"], |fleet| {
        fleet.members.iter_mut().enumerate().for_each(|(number, member)| member.environment = in_zone(number));
    })
    .await;
    wait_spread(&ground, FOUNDERS).await;
    lap("forming the cluster");
    let mut load = ground.load(Options { rate: 300, registers: 20_000, ..options() }).await;
    load.start();
    load.requests_of(while_nothing_happens()).await;
    lap("starting the load");

    for number in FOUNDERS..FOUNDERS + ADDED {
        ground.fleet.join_with(&[0, 1, 2], in_zone(number));
    }
    wait_spread(&ground, FOUNDERS + ADDED).await;
    lap("adding nodes");
    let status = run(&ground, &["cluster", "status"]);
    assert!((0..FOUNDERS + ADDED).all(|number| status.contains(&ground.fleet.address(number))), "{status}");

    let leader = ground.leader().await;
    for (loss, victims) in [("the leader", vec![leader]), ("a zone", (0..FOUNDERS + ADDED).step_by(ZONES).collect())] {
        ground.fleet.kill_together(&victims);
        ground.wait_taken_over(&victims).await;
        lap(&format!("taking over from {loss}"));
        load.requests_of(while_nothing_happens()).await;
        ground.fleet.start_nodes(&victims);
        for victim in victims {
            ground.fleet.wait_refilled(victim).await;
        }
        ground.wait_settled().await;
        lap(&format!("refilling {loss}"));
    }
    load.stop().await;
    load.read_back().await;
    let report = load.report();
    println!("{report}");
    report.assert_consistent();
    // The nodes of a whole zone start at once and share two cores with the others, so some responses are slow.
    report.assert_unless_starved(report.unanswered() == 0, "requests have failed");
    assert_eq!(ground.fleet.errors(), [""; 0]);
}
