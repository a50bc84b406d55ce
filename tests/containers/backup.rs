//! Tests the backup service of `docker-compose.cluster.yml`, following the manual.

use ringhold_harness::{status, wait};
use serde_json::json;

use crate::{compose::Project, seen};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn the_compose_file_applies_a_document_and_its_scheduled_backup_restores_a_cleared_cache() {
    let project = Project::up().await;
    let api = project.api();
    seen::wait_until(&api, "the cluster to form", |cluster| status::is_settled(cluster) && seen::holders(cluster) == 3)
        .await;
    api.set("kept", json!("by a backup")).await;
    project.compose(&["run", "--rm", "-T", "config"]);
    assert_eq!(api.in_namespace("shop").get("/api/cache/config").await.ok()["config"]["default_ttl"], 600);

    let backup = |arguments: &[&str]| project.compose(&[&["--profile", "backup"], arguments, &["backup"]].concat());
    backup(&["up", "-d", "--no-deps", "--no-build"]);
    wait::until("the first backup", async || backup(&["logs"]).contains("Saved 1 item,").then_some(())).await;
    backup(&["rm", "--stop", "--force"]);
    assert_eq!(api.post("/api/cache/clear", &json!({})).await.ok()["deleted_count"], 1);
    project.compose(&["run", "--rm", "-T", "backup", "restore", "."]);
    assert_eq!(api.value("kept").await, Some(json!("by a backup")));
}
