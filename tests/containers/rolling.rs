//! `deploy/cluster apply`, `add-node` and `remove-node` on a running project that saves nothing, so that a restart of all
//! nodes at once would lose its items.

use std::cell::Cell;

use reqwest::Method;
use ringhold_harness::{direct::placement, oracle::load::Load, wait};
use serde_json::json;

use crate::{
    compose::Project,
    engine,
    faults::{BETWEEN, options},
    items,
    secure::assert_closed,
    seen,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn turning_the_cluster_secret_on_with_named_and_scaled_nodes_fails_no_request() {
    let project = Project::prepare(&[]).await;
    project.script(&["add-node"]);
    project.compose(&["up", "-d", "--no-build", "--scale", "node=1"]);
    let api = project.api();
    seen::wait_formed(&api, 5).await;
    let mut load = Load::new(&[project.address()], placement(&project.direct("node-1").state().await), options());
    load.fill().await;
    load.start();

    let secret = format!("rhs_{}", "1".repeat(64));
    project.set("RINGHOLD_CLUSTER_SECRET", &secret);
    project.script_refuses(&["add-node"], "deploy/cluster apply");
    project.script(&["apply"]);
    for service in ["node-1", "node-4", "node", "router-2"] {
        assert_eq!(project.variable(service, "RINGHOLD_CLUSTER_SECRET"), secret, "{service}");
        assert_eq!(project.variable(service, "RINGHOLD_INTERNAL_ALLOW_PLAIN"), "", "{service}");
    }
    seen::wait_formed(&api, 5).await;
    assert_eq!(project.script(&["apply"]), "All containers have the current settings.\n");

    project.script(&["remove-node", "node-4"]);
    seen::wait_formed(&api, 4).await;
    project.script(&["add-node"]);
    seen::wait_formed(&api, 5).await;

    let cluster = api.get("/api/cluster").await.ok();
    assert_eq!(cluster["nodes"].as_array().map(Vec::len), Some(5), "removed nodes must not stay members: {cluster}");

    load.requests_of(BETWEEN).await;
    load.stop().await;
    load.read_back().await;
    println!("{}", load.report());
    load.report().assert_consistent();
    load.report().assert_no_request_failed();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn a_running_project_is_secured_in_place() {
    let project = Project::up().await;
    seen::wait_formed(&project.api(), 3).await;
    items::store(&project.api()).await;

    let printed = project.script(&["secure"]);
    assert!(printed.contains("deploy/cluster apply") && !printed.contains("up -d"), "{printed}");
    project.script(&["apply"]);
    assert_closed(&project).await;
    items::assert_all_there(&project.admin_api()).await;

    let containers = || ["node-1", "router-1", "balancer"].map(|service| project.containers(service));
    let before = containers();
    project.compose(&["up", "-d", "--no-build"]);
    assert_eq!(containers(), before, "a plain `up` finds nothing to change");

    project.set("CACHE_API_KEY", "another-bootstrap-api-key");
    project.script(&["apply"]);
    assert_eq!(project.read("secrets/prometheus-api-key"), "another-bootstrap-api-key\n");
    items::assert_all_there(&project.admin_api()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn a_harmful_change_stops_before_it_costs_an_item() {
    let secret = format!("rhs_{}", "1".repeat(64));
    let project = Project::up_with(&[("RINGHOLD_CLUSTER_SECRET", &secret), ("RINGHOLD_PERSIST", "false")]).await;
    let api = project.api();
    seen::wait_formed(&api, 3).await;
    items::store(&api).await;
    let nodes = || ["node-1", "node-2", "node-3"].map(|service| project.containers(service));
    let before = nodes();

    let other = format!("rhs_{}", "2".repeat(64));
    for (name, harmful, former, reason) in [
        ("RINGHOLD_WORKERS", "many", "1", "RINGHOLD_WORKERS"),
        ("RINGHOLD_CLUSTER_SECRET", &other, &secret, "would refuse"),
        ("RINGHOLD_CLUSTER_SECRET", "", &secret, "would refuse"),
        ("RINGHOLD_PERSIST", "", "false", "has RINGHOLD_PERSIST"),
    ] {
        project.set(name, harmful);
        project.script_refuses(&["apply"], reason);
        project.set(name, former);
    }
    assert_eq!(nodes(), before);

    // The file is opened only at the start, so the first node fails.
    project.set("RINGHOLD_CLUSTER_SECRET", "");
    project.set("RINGHOLD_CLUSTER_SECRET_FILE", "/missing");
    project.script_refuses(&["apply", "--force"], "/missing");
    assert_eq!(nodes()[1..], before[1..]);
    project.set("RINGHOLD_CLUSTER_SECRET_FILE", "");
    project.set("RINGHOLD_CLUSTER_SECRET", &secret);
    project.script(&["apply"]);
    seen::wait_formed(&api, 3).await;

    api.patch("/api/cluster/settings", &json!({"min_in_sync": 2})).await.ok();
    project.set("CACHE_MAX_TTL", "86400");
    let before = nodes();
    project.script_refuses(&["apply"], "would refuse writes");
    assert_eq!(nodes(), before);
    items::assert_all_there(&api).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn routers_see_the_address_that_the_balancer_saw_whatever_the_client_claims() {
    let project = Project::up_with(&[("RINGHOLD_TRUSTED_PROXIES", "balancer")]).await;
    let api = project.api();
    seen::wait_formed(&api, 3).await;
    // Connections to a published port on loopback come from the gateway of the balancer's first network.
    let format = "{{range .NetworkSettings.Networks}}{{.Gateway}} {{end}}";
    let gateway = engine::docker(&["inspect", "--format", format, &project.containers("balancer")[0]]);
    let gateway = gateway.split_whitespace().next().expect("it has a network");
    // The routers resolve the balancer's name in the background, and it starts after them.
    let ttl = Cell::new(0);
    wait::until("the history to show the client's address", async || {
        ttl.set(ttl.get() + 1);
        let change = api.request(Method::PATCH, "/api/cache/config").json(&json!({"default_ttl": ttl.get()}));
        api.send(change.header("X-Forwarded-For", "192.0.2.7")).await.ok();
        let who = api.get("/api/config/history").await.ok()["revisions"][0]["who"].to_string();
        assert!(!who.contains("192.0.2.7"), "{who}");
        who.contains(gateway).then_some(())
    })
    .await;
}
