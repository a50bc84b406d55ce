//! Items that only a backend's rows still hold stay gone after a removal, whichever nodes have crashed.

use ringhold_harness::{client::Api, cluster::Cluster, server::Server, wait};
use serde_json::{Value, json};

use crate::{
    cluster::{item, set, start},
    restarts::{kill_all, restart_all},
};

const ITEMS: usize = 60;

fn keys() -> impl Iterator<Item = String> {
    (0..ITEMS).map(|n| format!("k{n}"))
}

/// Stores tagged items in Redis, makes it refuse all commands, and evicts most of them.
async fn evict_during_an_outage(server: &Server) -> Cluster {
    let cluster = start(3, server.settings.clone()).await;
    cluster.settled().await;
    let api = cluster.api();
    for key in keys() {
        set(&api, "redis", json!({"key": key, "value": "old", "metadata": {"tags": ["all"]}})).await;
    }
    // Unlike a restart, this does not make the nodes sweep the server when it is back.
    assert_eq!(server.ask("ACL SETUSER default -@all +acl\r\n").as_deref(), Some("+OK\r\n"));
    api.patch("/api/cache/config?backend=redis", &json!({"max_items": 6})).await.ok();
    wait::until("the evictions", async || {
        let stats = api.get("/api/cache/stats?backend=redis").await.ok();
        (stats["statistics"]["total_items"].as_u64()? <= 9).then_some(())
    })
    .await;
    cluster
}

/// Ends the outage, invalidates the items, and checks that a restart of all nodes restores none.
async fn assert_stay_gone(mut cluster: Cluster, server: &Server) {
    let api = cluster.api();
    assert_eq!(server.ask("ACL SETUSER default +@all\r\n").as_deref(), Some("+OK\r\n"));
    until_ok(&api, "/api/cache/invalidate", &json!({"tags": ["all"]})).await;
    cluster.nodes.iter_mut().filter(|node| node.is_running()).for_each(|node| node.kill());
    restart_all(&mut cluster).await;
    let listed = wait::until("the index", async || {
        Some(api.get("/api/cache/keys?backend=redis").await.json()).filter(|listed| listed["complete"] == true)
    })
    .await;
    assert_eq!(listed["keys"], json!([]));
}

async fn until_ok(api: &Api, path: &str, body: &Value) {
    wait::until(path, async || (api.post(path, body).await.status == 200).then_some(())).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_evicted_item_stays_invalidated_although_its_primary_has_crashed() {
    let server = Server::redis().await;
    let mut cluster = evict_during_an_outage(&server).await;
    cluster.nodes[0].kill();
    assert_stay_gone(cluster, &server).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_evicted_item_stays_invalidated_although_every_node_has_restarted_during_the_outage() {
    let server = Server::redis().await;
    let mut cluster = evict_during_an_outage(&server).await;
    for number in 0..3 {
        cluster.nodes[number].stop();
        cluster.restart(number);
        cluster.settled().await;
    }
    assert_stay_gone(cluster, &server).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_delete_without_a_backend_reaches_a_row_that_is_not_indexed_yet() {
    let server = Server::redis().await;
    let mut cluster = start(1, server.settings.clone()).await;
    let api = cluster.api();
    set(&api, "redis", json!({"key": "k", "value": "old"})).await;
    kill_all(&mut cluster);
    assert_eq!(server.ask("ACL SETUSER default -scan\r\n").as_deref(), Some("+OK\r\n"));
    cluster.restart(0);
    wait::until("the delete", async || (api.delete("/api/cache/delete/k").await.status == 200).then_some(())).await;
    assert_eq!(server.ask("ACL SETUSER default +scan\r\n").as_deref(), Some("+OK\r\n"));
    assert_eq!(item(&api, "redis", "k").await, None);
}
