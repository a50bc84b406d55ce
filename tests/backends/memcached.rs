//! Tests several memcached servers, one of which fails.

use futures_util::future::join_all;
use ringhold_harness::{client::Api, server::Server, wait};
use ringhold_model::config::Backend;
use ringhold_node::backend::Settings;
use serde_json::json;

use crate::{
    cluster::{set, start},
    conformance::{key, row, stamp},
    outages::degraded,
    tiers::through,
};

async fn pair() -> ([Server; 2], Settings) {
    let servers = [Server::memcached().await, Server::memcached().await];
    let memcached = servers.iter().map(|server| server.address.to_string()).collect();
    (servers, Settings { memcached, ..Settings::default() })
}

fn value_at(server: &Server, name: &str) -> Option<String> {
    server.ask(&format!("get ringhold:{name}\r\n")).filter(|told| told.starts_with("VALUE"))
}

async fn status_of(api: &Api, key: &str) -> u16 {
    api.get(&format!("/api/cache/get/{key}?backend=memcached")).await.status
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn a_server_that_dies_takes_only_its_own_items_along() {
    let (mut servers, settings) = pair().await;
    let cluster = start(1, settings).await;
    let (api, keys) = (cluster.api(), (0..100).map(|n| format!("k{n}")).collect::<Vec<_>>());
    for key in &keys {
        set(&api, "memcached", json!({"key": key, "value": 1})).await;
    }
    let is_there = |key: &&String| value_at(&servers[1], &format!("default:{key}")).is_some();
    let (there, lost): (Vec<&String>, Vec<&String>) = keys.iter().partition(is_there);
    assert!(there.len() > 10 && lost.len() > 10, "{there:?}");
    servers[0].kill();
    for key in &lost {
        assert_eq!(status_of(&api, key).await, 503);
    }
    for n in 0..200 {
        assert_eq!(status_of(&api, there[n % there.len()]).await, 200, "read {n}");
    }
    degraded(&api, "memcached").await;
    let found = api.post("/api/cache/get-batch?backend=memcached", &json!(keys)).await;
    assert_eq!(found.json()["found_count"], there.len(), "{}", found.text);
    // Concurrent deletes are batched into one backend call, but only those for the dead server may fail.
    let deletes = keys.iter().map(async |key| api.delete(&format!("/api/cache/delete/{key}?backend=memcached")).await);
    for (key, response) in keys.iter().zip(join_all(deletes).await) {
        assert_eq!(response.status, if there.contains(&key) { 200 } else { 503 }, "{key}: {}", response.text);
    }
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn what_waits_for_a_server_that_died_holds_up_nothing_for_others() {
    let (mut servers, settings) = pair().await;
    let cluster = start(1, through(settings, Backend::Memcached)).await;
    let api = cluster.api();
    let write = async |value: &str| {
        let item = |n: usize| json!({"key": format!("k{n}"), "value": value, "strategy": "write_behind"});
        let items: Vec<_> = (0..800).map(item).collect();
        let stored = api.post("/api/cache/set-batch", &json!(items)).await.ok();
        assert_eq!(stored["successful_count"], items.len(), "{stored}");
    };
    let has = |server: &Server, n: usize, value: &str| {
        value_at(server, &format!("default@memory:k{n}")).is_some_and(|told| told.contains(value))
    };
    write("first").await;
    wait::until("all to be written", async || {
        (api.get("/api/cache/write-behind").await.ok()["waiting_items"] == 0).then_some(())
    })
    .await;
    let there: Vec<usize> = (0..800).filter(|n| has(&servers[1], *n, "first")).collect();
    servers[0].kill();
    write("second").await;
    wait::until("the other server to have its own", async || {
        there.iter().all(|n| has(&servers[1], *n, "second")).then_some(())
    })
    .await;
}

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn a_row_that_must_last_beyond_2038_gets_no_earlier_expiry() {
    const TWENTY_YEARS_MS: u64 = 20 * 365 * 24 * 3_600_000;
    let server = Server::memcached().await;
    server.driver().put(&[row(&key("default", "k"), stamp(1, 1), "v", Some(TWENTY_YEARS_MS))]).await.unwrap();
    assert_eq!(server.ask("mg ringhold:default:k t\r\n").unwrap(), "HD t-1\r\n");
}
