//! Reads while the nodes rebuild their index from a shared backend, after a restart of all of them.

use futures_util::future::join_all;
use ringhold_model::config::Backend;
use serde_json::json;

use crate::{
    cluster::{item, set},
    harness::{
        cluster::Cluster,
        direct::{Direct, Read},
        wait,
    },
    outages::healthy,
    restarts::{in_tiers, kill_all},
    servers::Server,
    tiers::through,
};

/// The store is down while the nodes restart, so replicas are filled from primaries that have not rebuilt their index.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "redis-server is not installed")]
async fn no_replica_reports_a_miss_before_its_range_is_rebuilt() {
    let server = Server::redis().await;
    let mut cluster = in_tiers(through(server.settings.clone(), Backend::Redis)).await;
    let (api, keys) = (cluster.api(), (0..100).map(|n| format!("k{n}")).collect::<Vec<_>>());
    for key in &keys {
        set(&api, "memory", json!({"key": key, "value": 1})).await;
    }
    kill_all(&mut cluster);
    server.pause();
    (0..cluster.nodes.len()).for_each(|number| cluster.restart(number));
    let is_ready = |cluster: &Cluster| cluster.nodes.iter().all(|node| node.handle().is_ready());
    wait::until("all nodes to serve", async || is_ready(&cluster).then_some(())).await;
    let (state, nodes) = (cluster.settled().await, cluster.nodes.iter().map(|node| Direct::to(node.rpc)));
    for node in nodes {
        let misses = join_all(keys.iter().map(|key| node.read(&state, key, true))).await;
        let misses = misses.iter().filter(|read| matches!(read, Ok(Read::Miss))).count();
        assert_eq!(misses, 0, "acknowledged items were called missing");
    }
    server.go_on();
    healthy(&api).await;
    for key in &keys {
        assert!(item(&api, "memory", key).await.is_some(), "{key}");
    }
    // Replicas answer misses again once they have their range's mark.
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| Direct::to(node.rpc)).collect();
    wait::until("both replicas to report a true miss", async || {
        let state = cluster.state();
        let reads = join_all(nodes.iter().map(|node| node.read(&state, "absent", true))).await;
        (reads.iter().filter(|read| matches!(read, Ok(Read::Miss))).count() == 2).then_some(())
    })
    .await;
}
