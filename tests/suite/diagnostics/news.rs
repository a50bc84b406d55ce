//! Bad news in the health report and in the timeline.

use std::sync::Arc;

use ringhold_harness::{
    cluster::{Cluster, Options},
    wait::until,
};
use serde_json::json;

use super::columns;

#[tokio::test]
async fn lost_ranges_are_reported_without_names_and_explain_their_keys() {
    let mut cluster = Cluster::start_with(Options { nodes: 1, ..Options::for_faults() }).await;
    let api = cluster.api().in_namespace("tenant");
    api.set("k", json!(1)).await;
    assert!(!api.get("/health").await.ok().to_string().contains("lost"));
    cluster.nodes[0].kill();
    let outage = api.get("/health").await.ok();
    assert!(outage["status"] == "unhealthy" && outage.to_string().contains("total outage"), "{outage}");
    cluster.restart(0);
    cluster.wait_healthy().await;
    let health = api.get("/health").await.ok().to_string();
    assert!(health.contains("items were lost") && !health.contains("tenant"), "{health}");
    assert_eq!(api.get("/api/cache/why/k").await.ok()["removal"]["cause"], "lost");
    assert_eq!(api.value("k").await, None);
    assert_eq!(api.get("/api/cache/stats").await.ok()["misses_by_cause"]["lost"], 1);
    assert_eq!(columns(&api.get("/api/cache/analytics/timeline").await.ok()["events"], &["kind"]), json!([["loss"]]));
    api.set("k", json!(1)).await;
    api.delete("/api/cache/delete/k").await.ok();
    assert_eq!(api.get("/api/cache/why/k").await.ok()["removal"]["cause"], "deleted");
}

#[tokio::test]
async fn a_failover_is_an_event_and_the_loss_of_the_majority_is_an_outage() {
    let mut cluster = Cluster::start_for_faults().await;
    let api = cluster.api();
    api.set("k", json!(1)).await;
    api.post("/api/cache/set", &json!({})).await.refused(422, "validation_error");
    cluster.nodes[0].kill();
    let timeline = until("the failover is seen", async || {
        Some(api.get("/api/cache/analytics/timeline").await.ok())
            .filter(|timeline| timeline.to_string().contains("failover"))
    })
    .await;
    let errors = timeline["minutes"].as_array().unwrap().iter().map(|minute| minute["errors"].as_u64().unwrap());
    assert_eq!(errors.sum::<u64>(), 1);
    assert!(!api.get("/health").await.ok().to_string().contains("lost"));
    cluster.nodes[1].kill();
    until("the outage is called one", async || (api.get("/health").await.ok()["status"] == "unhealthy").then_some(()))
        .await;
}

#[tokio::test]
async fn the_routers_health_has_the_nodes_own_warnings() {
    let node =
        |options: &mut ringhold_node::Options| options.machine_warnings = Arc::new(|_| vec!["the disk is full".into()]);
    let cluster = Cluster::start_with(Options { nodes: 1, node, ..Options::default() }).await;
    assert_eq!(
        cluster.api().get("/health").await.ok()["node_warnings"],
        json!([{"node": 1, "text": "the disk is full"}])
    );
}
