//! Backends whose names are slow to resolve, and then do not resolve at all.

#![cfg(target_os = "linux")]

use ringhold_harness::{fleet::Fleet, server::Server, wait};
use ringhold_node::backend::DatabaseSettings;
use serde_json::json;

async fn is_reached_without_dns(mut server: Server, backend: &str) {
    let url = match &server.settings.database {
        Some(DatabaseSettings::Server(url)) => url.clone(),
        _ => format!("{backend}://{}", server.address),
    };
    assert!(url.contains("127.0.0.1"), "{url}");
    let mut fleet = Fleet::prepare(1);
    fleet.use_names();
    fleet.names().delay(5);
    fleet.members[0].environment =
        vec![(format!("{}_URL", backend.to_uppercase()), url.replace("127.0.0.1", "store.test"))];
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    let (api, item) = (fleet.api(), json!({"key": "key", "value": 1, "backend": backend}));
    let write = async || (api.post("/api/cache/set", &item).await.status == 200).then_some(());
    wait::slowly_until("a write with slow lookups", write).await;
    fleet.names().fail();
    server.kill();
    server.restart().await;
    wait::slowly_until("a write without lookups", write).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_is_reached_without_dns() {
    is_reached_without_dns(Server::redis().await, "redis").await;
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn memcached_is_reached_without_dns() {
    is_reached_without_dns(Server::memcached().await, "memcached").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn postgres_is_reached_without_dns() {
    is_reached_without_dns(Server::postgres().await, "database").await;
}

#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn mariadb_is_reached_without_dns() {
    is_reached_without_dns(Server::mariadb().await, "database").await;
}
