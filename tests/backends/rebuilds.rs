//! Requests while the nodes rebuild their index from a shared backend, after a restart of all of them.

use futures_util::future::join_all;
use ringhold_harness::{
    cluster::Cluster,
    direct::{self, Direct, Read},
    server::Server,
    wait,
};
use ringhold_model::{
    config::Backend,
    ids::RouterId,
    wire::{Action, PointResult},
};
use serde_json::json;

use crate::{
    cluster::{item, set, start},
    outages::healthy,
    restarts::{in_tiers, kill_all},
    structures::{self, connect, expect},
    tiers::through,
};

/// The store is down while the nodes restart, so replicas are filled from primaries that have not rebuilt their index.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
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
    server.resume();
    healthy(&api).await;
    for key in &keys {
        assert!(item(&api, "memory", key).await.is_some(), "{key}");
    }
    // Replicas report misses again once they have received the marker that their range's rebuild is complete.
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| Direct::to(node.rpc)).collect();
    wait::until("both replicas to report a true miss", async || {
        let state = cluster.state();
        let reads = join_all(nodes.iter().map(|node| node.read(&state, "absent", true))).await;
        (reads.iter().filter(|read| matches!(read, Ok(Read::Miss))).count() == 2).then_some(())
    })
    .await;
}

/// A node learns of a handover before its engine applies it. Until the engine has applied it, the node still serves the
/// range, and must not report a miss for a key that the rebuild has not reached.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_primary_that_hands_over_a_range_reports_no_miss_before_it_is_rebuilt() {
    let server = Server::redis().await;
    let mut cluster = start(3, server.settings.clone()).await;
    let (api, keys) = (cluster.api(), (0..100).map(|n| format!("k{n}")).collect::<Vec<_>>());
    for key in &keys {
        set(&api, "redis", json!({"key": key, "value": 1})).await;
    }
    kill_all(&mut cluster);
    // The nodes can look up single keys, but cannot finish the rebuild.
    assert_eq!(server.ask("ACL SETUSER default -scan\r\n").as_deref(), Some("+OK\r\n"));
    (0..cluster.nodes.len()).for_each(|number| cluster.restart(number));
    let is_ready = |cluster: &Cluster| cluster.nodes.iter().all(|node| node.handle().is_ready());
    wait::until("all nodes to serve", async || is_ready(&cluster).then_some(())).await;
    let state = cluster.settled().await;
    let (node, id) = (&cluster.nodes[0], Some(cluster.id(0)));
    let primary = Direct::to(node.rpc);
    let read = async |key: &String, expected: fn(&PointResult<'_>) -> bool| {
        primary.retry(&state, Backend::Redis, RouterId(7), key, Action::Peek, expected).await.unwrap_or(false)
    };
    let own: Vec<_> = keys.iter().filter(|key| direct::route(&state, key).2 == id).collect();
    wait::until("the node to serve as the primary", async || {
        read(own[0], |result| matches!(result, PointResult::Hit(_))).await.then_some(())
    })
    .await;

    let gate = node.apply_gate.lock().await;
    node.handle().set_stopping();
    let leads_nothing = || node.handle().state().ranges.iter().all(|record| record.primary != id);
    wait::until("the handover", async || leads_nothing().then_some(())).await;
    let misses = join_all(own.iter().map(|key| read(key, |result| matches!(result, PointResult::Miss)))).await;
    assert_eq!(misses.iter().filter(|is_miss| **is_miss).count(), 0, "acknowledged items were called missing");

    drop(gate);
    for key in &keys {
        assert!(item(&api, "redis", key).await.is_some(), "{key}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn transactions_commit_before_the_index_is_rebuilt() {
    for (backend, strategy) in [("redis", "lru"), ("memory", "write_through"), ("memory", "write_behind")] {
        let server = Server::redis().await;
        let mut cluster =
            structures::start(2, through(server.settings.clone(), Backend::Redis), backend, strategy).await;
        expect(&mut connect(&cluster).await, "RPUSH jobs a b => 2\nMSET x 1 y 2 => OK").await;
        kill_all(&mut cluster);
        assert_eq!(server.ask("ACL SETUSER default -scan\r\n").as_deref(), Some("+OK\r\n"));
        (0..cluster.nodes.len()).for_each(|number| cluster.restart(number));
        let is_ready = || cluster.nodes.iter().all(|node| node.handle().is_ready());
        wait::until("all nodes to serve", async || is_ready().then_some(())).await;
        let transcript = "
            RPOPLPUSH jobs done => b
            DEL x z => 1
            MSET y 3 z 4 => OK
            MGET x y z => [nil 3 4]
            LRANGE jobs 0 -1 => [a]";
        expect(&mut connect(&cluster).await, transcript).await;
    }
}

/// A sweep skips the ranges whose index is being rebuilt, so they need another one.
#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_setback_during_a_rebuild_is_swept_afterwards() {
    let mut server = Server::redis().await;
    let mut cluster = start(1, server.settings.clone()).await;
    let api = cluster.api();
    for key in ["kept", "overwritten"] {
        set(&api, "redis", json!({"key": key, "value": format!("the first value of {key}")})).await;
    }
    kill_all(&mut cluster);
    for command in ["SAVE\r\n", "ACL SETUSER default -scan\r\n"] {
        assert_eq!(server.ask(command).as_deref(), Some("+OK\r\n"));
    }
    cluster.restart(0);
    let new = json!({"key": "overwritten", "value": "new", "backend": "redis"});
    wait::until("a write", async || (api.post("/api/cache/set", &new).await.status == 200).then_some(())).await;
    // The server returns with its snapshot. The node can list the rows, but cannot read `kept` to finish the rebuild.
    server.kill();
    server.arguments(&["--user", "default", "on", "nopass", "~*", "+@all", "-get"]);
    server.restart().await;
    wait::until("the sweep and several attempts at the rebuild", async || {
        let stats = server.ask("INFO commandstats\r\n")?;
        let scans: u32 = stats.split_once("cmdstat_scan:calls=")?.1.split(',').next()?.parse().ok()?;
        (scans >= 5).then_some(())
    })
    .await;
    assert_eq!(server.ask("ACL SETUSER default +get\r\n").as_deref(), Some("+OK\r\n"));
    wait::until("the outdated row to go", async || {
        (!server.ask("GET ringhold:default:overwritten\r\n")?.contains("first value")).then_some(())
    })
    .await;
    assert!(item(&api, "redis", "kept").await.is_some());
}
