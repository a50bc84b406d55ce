//! Tests that a node spreads its connections evenly over its workers, by the requests that each worker counts.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    direct::Direct,
};
use ringhold_model::wire::Method;
use serde_json::json;

const WORKERS: usize = 4;
const READS: u64 = 200;

async fn start(nodes: usize) -> Cluster {
    let node = |node: &mut ringhold_node::Options| node.workers = WORKERS;
    Cluster::start_with(Options { nodes, node, router: |router| router.workers = 1, ..Options::default() }).await
}

/// Returns the requests that each worker of the first node has received on one kind of connection.
async fn requests(cluster: &Cluster, traffic: &str) -> [u64; WORKERS] {
    let text = Api::new(format!("http://{}", cluster.nodes[0].health)).get("/metrics").await.text;
    std::array::from_fn(|worker| {
        let series = format!("ringhold_node_worker_requests_total{{worker=\"{worker}\",traffic=\"{traffic}\"}} ");
        text.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).expect("every worker has a series")
    })
}

#[tokio::test]
async fn each_router_gets_its_own_worker_despite_the_connections_that_only_wait() {
    let mut cluster = start(1).await;
    let (mut routers, mut waiting) = (vec![cluster.api()], Vec::new());
    while routers.len() < WORKERS {
        // With the router's own two, each round opens as many connections as there are workers.
        for method in [Method::KeyWait, Method::ClaimEnd] {
            let direct = Direct::to(cluster.nodes[0].rpc);
            direct.call(method, &()).await.expect_err("the request is empty");
            waiting.push(direct);
        }
        routers.push(cluster.start_router().await);
    }
    let before = requests(&cluster, "router").await;
    for router in &routers {
        for _ in 0..READS {
            router.post("/api/cache/get-batch", &json!(["key"])).await.ok();
        }
    }
    let after = requests(&cluster, "router").await;
    let has_its_share = |worker: usize| (READS..2 * READS).contains(&(after[worker] - before[worker]));
    assert!((0..WORKERS).all(has_its_share), "from {before:?} to {after:?}");
}

#[tokio::test]
async fn two_peers_and_two_routers_keep_four_workers_busy() {
    let mut cluster = start(3).await;
    cluster.settled().await;
    let routers = [cluster.api(), cluster.start_router().await];
    let counts = async || [requests(&cluster, "router").await, requests(&cluster, "replication").await];
    let before = counts().await;
    let items: Vec<_> = (0..400).map(|n| json!({"key": format!("k{n}"), "value": n})).collect();
    for router in &routers {
        router.post("/api/cache/set-batch", &json!(items)).await.ok();
    }
    let after = counts().await;
    let has_one_kind = |worker: usize| (after[0][worker] > before[0][worker]) != (after[1][worker] > before[1][worker]);
    assert!((0..WORKERS).all(has_one_kind), "from {before:?} to {after:?}");
}
