//! Tests that a node uses one worker under a light load and all of them under a heavy one, and that moving connections
//! between workers disturbs no request.

use std::cell::Cell;

use futures_util::future::join_all;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    direct::{Direct, peeks},
    wait::{slowly_until, until},
};
use ringhold_model::{cluster::ClusterState, wire::Method};
use serde_json::json;

const WORKERS: usize = 4;

async fn metric(cluster: &Cluster, series: &str) -> u64 {
    let text = Api::new(format!("http://{}", cluster.nodes[0].health)).get("/metrics").await.text;
    text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).expect(series)
}

async fn active(cluster: &Cluster) -> usize {
    metric(cluster, "ringhold_node_active_workers").await as usize
}

/// Returns the requests of routers and peers that each worker of the first node has received.
async fn requests(cluster: &Cluster) -> [[u64; WORKERS]; 2] {
    let mut counts = [[0; WORKERS]; 2];
    for (traffic, counts) in ["router", "replication"].iter().zip(&mut counts) {
        for (worker, count) in counts.iter_mut().enumerate() {
            let series = format!("ringhold_node_worker_requests_total{{worker=\"{worker}\",traffic=\"{traffic}\"}}");
            *count = metric(cluster, &series).await;
        }
    }
    counts
}

/// Keeps a worker of the first node busy with reads that cost their sender far less than the node.
async fn saturate(cluster: &Cluster, state: &ClusterState) {
    let (direct, request) = (Direct::to(cluster.nodes[0].rpc), peeks(state, "key", true, 500));
    let body = ringhold_model::wire::encode(&request).expect("the request can be encoded");
    let keep_one_in_flight = async || {
        loop {
            direct.call_with_body(Method::Point, &body).await.expect("the node responds");
        }
    };
    join_all([(); 8].map(|()| keep_one_in_flight())).await;
}

#[tokio::test]
async fn a_node_uses_as_many_workers_as_its_load_needs_and_moving_loses_no_write() {
    let node = |node: &mut ringhold_node::Options| node.workers = WORKERS;
    let cluster = Cluster::start_with(Options { nodes: 3, node, ..Options::default() }).await;
    cluster.settled().await;
    let (api, state, rounds) = (cluster.api(), Direct::to(cluster.nodes[0].rpc).state().await, Cell::new(0));
    let count = async || {
        rounds.set(rounds.get() + 1);
        for key in 0..12 {
            let response = api.post(&format!("/api/cache/incr/k{key}"), &json!({})).await.ok();
            assert_eq!(response["value"], rounds.get());
        }
    };

    let before = requests(&cluster).await;
    let spread = until("all workers to serve routers", async || {
        count().await;
        let after = requests(&cluster).await;
        let has_served = |worker: usize| after[0][worker] >= before[0][worker] + 100;
        (active(&cluster).await == WORKERS && (0..WORKERS).all(has_served)).then_some(())
    });
    tokio::select! {
        () = spread => {}
        _ = join_all([(); WORKERS].map(|()| saturate(&cluster, &state))) => {}
    }

    slowly_until("one worker to serve the routers and the peers", async || {
        let before = requests(&cluster).await;
        count().await;
        let after = requests(&cluster).await;
        let is_alone =
            |traffic: usize| after[traffic][0] > before[traffic][0] && after[traffic][1..] == before[traffic][1..];
        (active(&cluster).await == 1 && is_alone(0) && is_alone(1)).then_some(())
    })
    .await;
}
