//! Tests transactions on stored items whose backend refuses rows, before or after the decision.

use ringhold_harness::server::Server;
use ringhold_model::config::Backend;
use ringhold_node::backend::Settings;
use serde_json::json;

use crate::{
    behind::{behind, there, written},
    sealing,
    structures::{connect, expect, start},
};

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_full_backend_takes_the_removal_of_several_keys() {
    let server = Server::redis().await;
    let cluster = start(2, server.settings.clone(), "redis", "lru").await;
    let mut client = connect(&cluster).await;
    expect(&mut client, "MSET a 1 b 2 c 3 d 4 => OK").await;
    assert_eq!(server.ask("CONFIG SET maxmemory 1\r\n").as_deref(), Some("+OK\r\n"));
    expect(&mut client, "DEL a b => 2").await;
    for key in ["a", "b"] {
        assert!(client.call(&format!("SET {key} 5")).await.contains("maxmemory"));
    }
    expect(&mut client, "DEL c d => 2\nEXISTS a b c d => 0").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn an_item_that_a_constraint_rejects_after_the_decision_is_evicted() {
    let server = Server::postgres().await;
    let cluster = start(2, server.settings.clone(), "database", "lru").await;
    let mut client = connect(&cluster).await;
    expect(&mut client, "MSET good old bad old => OK").await;
    server.tell_postgres("ALTER TABLE ringhold_items ADD CONSTRAINT good CHECK (item_key <> 'bad') NOT VALID");
    let reply = client.call("MSET good new bad new").await;
    assert!(reply.ends_with("it is unknown whether the command was done"), "{reply}");
    expect(&mut client, "MGET good bad => [new nil]").await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_transaction_that_has_begun_below_the_backlog_limit_may_exceed_it() {
    let server = Server::redis().await;
    let cluster = behind(1, Settings { behind_max: 10, ..server.settings.clone() }, Backend::Redis).await;
    let mut client = connect(&cluster).await;
    assert_eq!(server.ask("CONFIG SET maxmemory 1\r\n").as_deref(), Some("+OK\r\n"));
    let pairs: Vec<String> = (0..100).map(|n| format!("k{n} {n}")).collect();
    assert_eq!(client.call(&format!("MSET {}", pairs.join(" "))).await, "OK");
    let reply = client.call("MSET k0 new other new").await;
    assert!(reply.contains("write-behind queue is full"), "{reply}");
    expect(&mut client, "MGET k0 k99 other => [0 99 nil]").await;
    server.ask("CONFIG SET maxmemory 0\r\n");
    written(&cluster.api()).await;
    assert!(there(&server, "k99").is_some());
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn overwriting_or_removing_several_keys_reads_none_of_their_rows() {
    let server = Server::redis().await;
    let cluster = sealing::start(2, server.settings.clone()).await;
    cluster.api().patch("/api/cache/config", &json!({"default_backend": "redis"})).await.ok();
    sealing::encrypt(&cluster.api(), "redis", true).await;
    let mut client = connect(&cluster).await;
    expect(&mut client, "MSET a 1 b 2 c 3 d 4 => OK").await;
    for key in ["a", "c"] {
        server.ask(&format!("SETRANGE ringhold:default:{key} 100 !!!!\r\n")).unwrap();
        assert!(client.call(&format!("GET {key}")).await.starts_with('-'));
    }
    expect(&mut client, "MSET a 5 b 6 => OK\nDEL c d => 2\nMGET a b c d => [5 6 nil nil]").await;
}
