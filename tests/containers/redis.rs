//! The Redis port of `docker-compose.cluster.yml`: one setting opens it on the balancer, and it survives the loss of
//! either router.

use std::net::SocketAddr;

use ::redis::cmd;
use ringhold_harness::{events::Events, redis_library::connect_async, status};

use crate::{
    compose::{Project, free_port},
    seen,
};

const ENCRYPTION_KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a container engine: cargo test-slow --test containers -- --include-ignored"]
async fn compose_passes_settings_on_and_serves_redis_clients_while_either_router_is_dead() {
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let project = Project::up_with(&[
        ("RINGHOLD_REDIS_PORT", &address.port().to_string()),
        ("RINGHOLD_REDIS_BIND", "127.0.0.1"),
        ("CACHE_ENCRYPTION_ENABLED", "true"),
        ("CACHE_ENCRYPTION_KEY", ENCRYPTION_KEY),
        ("CACHE_STRICT_HOSTS", "true"),
    ])
    .await;
    let api = project.api();
    seen::wait_until(&api, "the cluster to form", status::is_settled).await;
    assert_eq!(project.published_ports(), ["6379/tcp", "8000/tcp"]);
    assert_eq!(api.get("/api/cache/config").await.ok()["config"]["encryption_enabled"], true);

    // The event stream also works through the load balancer.
    let mut events = Events::ready(&api, "").await;
    cmd("SET").arg("watched").arg(1).exec_async(&mut connect_async(address, 0).await).await.expect("the key is stored");
    assert_eq!(events.summaries(1).await, ["set watched"]);
    drop(events);

    let mut count = 0;
    for router in ["router-1", "router-2"] {
        project.wait_balanced("router-1").await;
        project.wait_balanced("router-2").await;
        // The balancer picks the router with the fewest connections, so both get some.
        let mut pool = Vec::new();
        for _ in 0..4 {
            pool.push(connect_async(address, 0).await);
        }
        project.compose(&["kill", router]);
        let mut broken = 0;
        for connection in &mut pool {
            // A connection to the killed router fails on its next command. Reconnecting must succeed at the first
            // attempt.
            if cmd("PING").exec_async(connection).await.is_err() {
                (*connection, broken) = (connect_async(address, 0).await, broken + 1);
            }
            count += 1;
            assert_eq!(cmd("INCR").arg("visits").query_async::<u64>(connection).await.ok(), Some(count));
        }
        assert!((1..pool.len()).contains(&broken), "{broken} of {} connections went through {router}", pool.len());
        project.compose(&["start", router]);
    }
    assert_eq!(api.value("visits").await, Some(count.into()));
}
