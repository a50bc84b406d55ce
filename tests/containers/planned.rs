//! Planned operations on `docker-compose.cluster.yml`, with a load through the balancer: no request fails and no data
//! is lost.

use ringhold_harness::{direct::placement, oracle::load::Load, status};

use crate::{
    compose::Project,
    faults::{BETWEEN, options},
    seen,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn scaling_rolling_restarts_and_drains_of_the_compose_file_fail_no_request() {
    let project = Project::up().await;
    assert_eq!(project.published_ports(), ["8000/tcp"], "the Redis port opens only when it is asked for");
    let api = project.api();
    seen::wait_until(&api, "the cluster to form", |cluster| status::is_settled(cluster) && seen::holders(cluster) == 3)
        .await;
    for router in ["router-1", "router-2"] {
        project.wait_balanced(router).await;
    }
    let state = project.direct("node-1").state().await;
    let mut load = Load::new(&[project.address()], placement(&state), options());
    load.fill().await;
    load.start();
    load.requests_of(BETWEEN).await;

    project.compose(&["up", "-d", "--no-build", "--no-recreate", "--scale", "node=2"]);
    seen::wait_until(&api, "five nodes to hold a share", |cluster| {
        status::is_settled(cluster) && seen::holders(cluster) == 5
    })
    .await;
    looked_at(&load, "3 to 5 nodes").await;

    for node in ["node-1", "node-2", "node-3"] {
        project.compose(&["stop", "-t", "70", node]);
        project.compose(&["start", node]);
        seen::wait_until(&api, "the node to be back with all copies", |cluster| {
            let is_ready = seen::node(cluster, node).is_some_and(|node| node["has_lease"] == true);
            is_ready && status::is_settled(cluster)
        })
        .await;
    }
    looked_at(&load, "a rolling restart of nodes").await;

    for router in ["router-1", "router-2"] {
        project.compose(&["restart", "-t", "20", router]);
        project.wait_balanced(router).await;
    }
    looked_at(&load, "a rolling restart of routers").await;

    scale_in(&project).await;
    looked_at(&load, "5 to 3 nodes").await;
    load.report().assert_no_request_failed();

    // Killing a router is not a planned operation: its requests in flight may fail, but no response may be wrong.
    project.compose(&["kill", "router-2"]);
    load.requests_of(BETWEEN).await;
    project.compose(&["start", "router-2"]);
    project.wait_balanced("router-2").await;
    load.requests_of(BETWEEN).await;
    load.stop().await;
    load.read_back().await;
    println!("then a router was killed behind the balancer:\n{}", load.report());
    load.report().assert_consistent();
}

/// Reads all keys back, prints the load's report, and asserts that it has no violations.
async fn looked_at(load: &Load, what: &str) {
    load.read_back().await;
    println!("{what}:\n{}", load.report());
    load.report().assert_consistent();
}

/// Drains, stops and removes the two added nodes, with the commands in `docs/operate/compose.md`.
async fn scale_in(project: &Project) {
    let api = project.api();
    let cluster = status::cluster(&api).await.expect("an answer");
    let id =
        |container: &String| seen::node(&cluster, &Project::host(container)).expect("it is known")["id"].to_string();
    let ids: Vec<String> = project.containers("node").iter().map(id).collect();
    assert_eq!(ids.len(), 2);
    let ringhold = |arguments: &[&str]| {
        let to = ["exec", "-T", "node-1", "ringhold", "--url", "http://router-1:8000", "cluster"];
        project.compose(&[&to[..], arguments].concat());
    };
    for id in &ids {
        ringhold(&["drain", id, "--wait"]);
        let response = api.get(&format!("/api/cluster/nodes/{id}/safe-to-stop")).await.ok();
        assert_eq!(response["safe"], true, "{response}");
    }
    project.compose(&["up", "-d", "--no-build", "--no-recreate", "--scale", "node=0", "-t", "70"]);
    ids.iter().for_each(|id| ringhold(&["remove", id]));
    seen::wait_until(&api, "three nodes to be left", |cluster| {
        status::is_settled(cluster) && seen::holders(cluster) == 3
    })
    .await;
}
