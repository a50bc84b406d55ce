//! The loss of a whole zone under load, and the reports that predict its outcome.

use std::collections::BTreeSet;

use ringhold_harness::{oracle::options::Options, process::command, wait};
use serde_json::{Value, json};

use crate::ground::{Ground, Plan, options, while_nothing_happens};

/// The zones of the nodes, in the order of joining. The first five become voters, which gives `a` a majority.
const ZONES: [&str; 7] = ["a", "b", "c", "a", "a", "b", "c"];

fn in_zone(number: usize) -> Vec<(String, String)> {
    vec![("RINGHOLD_ZONE".to_owned(), ZONES[number].to_owned())]
}

/// Returns the shortfalls that `GET /api/cluster` reports, such as `a votes`, or `None` unless it lists all zones.
fn shortfalls(cluster: &Value) -> Option<BTreeSet<String>> {
    let zones = cluster["zones"].as_array().filter(|zones| zones.len() == 3)?;
    let of_zone = |zone: &Value| -> Vec<_> {
        let lacks = zone["shortfalls"].as_array().into_iter().flatten();
        lacks.map(|shortfall| format!("{} {}", zone["zone"], shortfall["lack"]).replace('"', "")).collect()
    };
    Some(zones.iter().flat_map(of_zone).collect())
}

/// Returns the report of `ringhold doctor`, and whether it found nothing to change.
fn doctor(ground: &Ground) -> (String, bool) {
    let mut doctor = command(ground.fleet.folder(), &["doctor", "--url", &ground.fleet.routers()[0].url]);
    let output = doctor.output().expect("the binary starts");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
}

async fn wait_until_any_zone_may_fail(ground: &Ground) {
    ground.wait_settled().await;
    wait::until("no zone to be indispensable", async || shortfalls(&ground.cluster().await?)?.is_empty().then_some(()))
        .await;
}

#[tokio::test]
async fn each_zone_can_be_killed_once_the_others_have_enough_nodes() {
    let plan = Plan { nodes: 3, routers: 1, replicas: 2, proxies: false };
    let mut ground = Ground::start_prepared(plan, &["--cache-max-items", "0"], |fleet| {
        fleet.members.iter_mut().enumerate().for_each(|(number, member)| member.environment = in_zone(number));
    })
    .await;
    for number in 3..5 {
        ground.fleet.join_with(&[0], in_zone(number));
    }
    wait::until("zone a to hold a majority of five voters", async || {
        let cluster = ground.cluster().await?;
        (cluster["voters"].as_array()?.len() == 5 && shortfalls(&cluster)?.contains("a votes")).then_some(())
    })
    .await;
    let (report, is_ok) = doctor(&ground);
    assert!(!is_ok && report.contains("zones without a, 2 of 5 voters would be left"), "{report}");
    let metrics = ground.fleet.get_from_node(0, "/metrics").await.unwrap().text;
    assert!(metrics.contains("ringhold_cluster_zone_shortfall{lost_zone=\"a\",lack=\"votes\"} 1"), "{metrics}");

    for number in 5..ZONES.len() {
        ground.fleet.join_with(&[0], in_zone(number));
        ground.fleet.wait_ready(number).await;
    }
    wait_until_any_zone_may_fail(&ground).await;
    let (report, _) = doctor(&ground);
    assert!(report.contains("zones the cluster survives the loss of a or b or c"), "{report}");
    let mut load = ground.load(options()).await;
    load.start();
    for zone in ["a", "b", "c"] {
        let victims: Vec<usize> = (0..ZONES.len()).filter(|number| ZONES[*number] == zone).collect();
        load.requests_of(while_nothing_happens()).await;
        ground.fleet.kill(&victims);
        ground.wait_taken_over(&victims).await;
        load.requests_of(while_nothing_happens()).await;
        ground.fleet.start_nodes(&victims);
        for victim in victims {
            ground.fleet.wait_ready(victim).await;
        }
        wait_until_any_zone_may_fail(&ground).await;
    }
    load.stop().await;
    load.read_back().await;
    let report = load.report();
    println!("each zone killed in turn:\n{report}");
    report.assert_consistent();
    report.assert_no_read_failed();
}

#[tokio::test]
async fn a_lost_zone_evicts_nothing_for_third_replicas_and_holds_up_no_restart() {
    let plan = Plan { nodes: 6, routers: 1, replicas: 3, proxies: false };
    let mut ground = Ground::start_sharing_prepared(plan, |fleet| {
        fleet.members.iter_mut().enumerate().for_each(|(number, member)| member.environment = in_zone(number % 3));
    })
    .await;
    let api = ground.fleet.api();
    // Each node holds half of the items. Without a zone, it would hold three quarters.
    api.patch("/api/cache/config", &json!({"max_items": 5_000})).await.ok();
    let load = ground.load(Options { registers: 8_000, ..options() }).await;
    ground.fleet.kill_together(&[0, 3]);
    ground.settings_when_possible(&json!({"rehome_after_s": 3})).await;
    let planned_replicas = async |ground: &Ground| {
        let cluster = ground.cluster().await?;
        let is_reached = cluster["plan"]["absent"].as_array()?.len() == 2 && cluster["plan"]["is_reached"] == true;
        let nodes = cluster["nodes"].as_array().filter(|_| is_reached)?;
        Some(nodes.iter().filter_map(|node| node["planned_ranges"].as_u64()).sum::<u64>())
    };
    let replicas = wait::until("the repair to end", async || planned_replicas(&ground).await).await;
    assert!((2 * 64 + 1..3 * 64).contains(&replicas), "{replicas} replicas");
    load.read_back().await;
    load.report().assert_consistent();

    ground.settings(&json!({"rehome_after_s": 60})).await;
    ground.fleet.terminate_together(&[5]);
    ground.fleet.start_nodes(&[5]);
    ground.fleet.wait_ready(5).await;

    api.patch("/api/cache/config", &json!({"max_items": 0})).await.ok();
    wait::until("third replicas to fill the new room", async || {
        planned_replicas(&ground).await.filter(|all| *all == 3 * 64)
    })
    .await;
}
