//! A shared backend that the cluster has never written to may be down, and one that it has written to may not.

use ringhold_harness::{cluster::Cluster, server::Server, wait};
use ringhold_model::config::Backend;
use serde_json::json;

use crate::{
    cluster::{item, start},
    outages::healthy,
    restarts::kill_all,
    tiers::through,
};

async fn restart_all(cluster: &mut Cluster) {
    kill_all(cluster);
    (0..cluster.nodes.len()).for_each(|number| cluster.restart(number));
    let is_ready = || cluster.nodes.iter().all(|node| node.handle().is_ready());
    wait::until("all nodes to serve", async || is_ready().then_some(())).await;
    cluster.settled().await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_server_that_has_never_taken_a_write_fails_nothing_after_a_restart() {
    let mut server = Server::redis().await;
    let mut cluster = start(3, through(server.settings.clone(), Backend::Redis)).await;
    server.kill();
    let api = cluster.api();
    let refused = api.post("/api/cache/set", &json!({"key": "k", "value": 1, "backend": "redis"})).await;
    assert_eq!(refused.status, 503, "{}", refused.text);
    restart_all(&mut cluster).await;
    api.set("k", json!(1)).await;
    for path in ["keys", "export", "keys?backend=redis", "export?backend=redis"] {
        assert_eq!(api.get(&format!("/api/cache/{path}")).await.ok()["complete"], true, "{path}");
    }
    assert_eq!(api.post("/api/cache/invalidate", &json!({"pattern": "*"})).await.ok()["deleted_count"], 1);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn one_write_of_any_kind_makes_invalidations_wait_for_the_server() {
    for (backend, strategy) in [("redis", "lru"), ("memory", "write_through"), ("memory", "write_behind")] {
        let mut server = Server::redis().await;
        let mut cluster = start(1, through(server.settings.clone(), Backend::Redis)).await;
        let api = cluster.api();
        assert!(cluster.state().unused_backends.contains(&Backend::Redis));
        api.post("/api/cache/set", &json!({"key": "k", "value": 1, "backend": backend, "strategy": strategy}))
            .await
            .ok();
        wait::until("the row", async || (server.ask("DBSIZE\r\n")? != ":0\r\n").then_some(())).await;
        assert!(!cluster.state().unused_backends.contains(&Backend::Redis), "{strategy}");
        assert_eq!(server.ask("SAVE\r\n").as_deref(), Some("+OK\r\n"));
        server.kill();
        restart_all(&mut cluster).await;
        let refused = api.post("/api/cache/invalidate", &json!({"pattern": "other*"})).await;
        assert!(refused.status >= 503, "{strategy}: {}", refused.text);
        server.restart().await;
        healthy(&api).await;
        assert!(item(&api, backend, "k").await.is_some(), "{strategy}");
    }
}
