//! The event stream of the REST API, and `ringhold watch`.

use std::collections::BTreeSet;

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    events::{Event, Events},
    process::Process,
    wait,
};
use ringhold_model::config::CacheConfig;
use serde_json::json;

use crate::{
    access::{admin, guarded, made},
    shared,
};

/// Writes keys in one batch.
async fn set_all(api: &Api, keys: impl Iterator<Item = String>) {
    let items: Vec<_> = keys.map(|key| json!({"key": key, "value": 1})).collect();
    api.post("/api/cache/set-batch", &json!(items)).await.ok();
}

fn keys(events: &[Event]) -> BTreeSet<String> {
    events.iter().map(|event| event.key().to_owned()).collect()
}

#[tokio::test]
async fn every_kind_of_change_of_a_key_arrives_in_order_and_without_its_value() {
    let api = shared::api();
    let mut events = Events::ready(&api, "").await;
    let stored = api.set("k", json!("secret")).await;
    api.post("/api/cache/incr/k", &json!({})).await.refused(409, "not_an_integer");
    api.post("/api/cache/touch/k", &json!({"ttl": 60})).await.ok();
    api.delete("/api/cache/delete/k").await.ok();
    api.delete("/api/cache/delete/k").await;
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "metadata": {"tags": ["t"]}})).await.ok();
    api.post("/api/cache/invalidate", &json!({"tags": ["t"]})).await.ok();
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 1})).await.ok();
    let seen = events.take(7).await;
    let names: Vec<_> =
        seen.iter().map(|event| format!("{} {}", event.name, event.data["event"].as_str().unwrap())).collect();
    assert_eq!(names, ["set set", "set expire", "delete del", "set set", "delete del", "set set", "expire expired"]);
    assert_eq!(
        seen[0].data,
        json!({"kind": "set", "key": "k", "event": "set", "version": stored["version"], "backend": "memory"})
    );
    assert!(seen.iter().all(|event| (1..100).contains(&event.id.len())));

    // Every primary reports the clear, but the listener gets it once, between the writes around it.
    api.set("before", json!(1)).await;
    api.post("/api/cache/clear", &json!({})).await.ok();
    api.set("after", json!(1)).await;
    assert_eq!(events.summaries(3).await, ["set before", "clear", "set after"]);
    assert_eq!(events.next().await.unwrap().name, "heartbeat");
}

#[tokio::test]
async fn the_end_of_a_ttl_is_reported_although_a_stale_value_stays() {
    let api = shared::api();
    let mut events = Events::ready(&api, "").await;
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 1, "stale_ttl": 3_600})).await.ok();
    assert_eq!(events.summaries(2).await, ["set k", "expire k"]);
    assert_eq!(api.strict_value("k").await, None);
}

#[tokio::test]
async fn evictions_and_the_removal_of_a_namespace_are_reported() {
    let config = CacheConfig { max_items: 2, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, config, ..Options::default() }).await;
    let api = cluster.api().in_namespace("shop");
    let mut events = Events::ready(&api, "?kinds=evict,clear").await;
    let mut of_files = Events::ready(&api, "?backend=file").await;
    for key in ["a", "b", "c"] {
        api.set(key, json!(1)).await;
    }
    cluster.api().delete("/api/namespaces/shop").await.ok();
    assert_eq!(events.summaries(2).await, ["evict a", "clear"]);
    assert_eq!(of_files.summaries(1).await, ["clear"]);

    let mut events = Events::ready(&api, "?kinds=set").await;
    api.set("again", json!(1)).await;
    assert_eq!(events.summaries(1).await, ["set again"]);
}

#[tokio::test]
async fn filters_and_namespaces_apply_and_wrong_filters_are_refused() {
    let (api, other) = (shared::api(), shared::api());
    let mut events = Events::ready(&api, "?pattern=user:*&kinds=delete").await;
    for (api, key) in [(&other, "user:1"), (&api, "order:1"), (&api, "user:2")] {
        api.set(key, json!(1)).await;
        api.delete(&format!("/api/cache/delete/{key}")).await.ok();
    }
    assert_eq!(events.summaries(1).await, ["delete user:2"]);
    for query in ["kinds=sets", "kinds=", "kinds=set,", "backend=tape"] {
        assert_eq!(api.get(&format!("/api/cache/events?{query}")).await.status, 422, "{query}");
    }
}

#[tokio::test]
async fn a_heartbeat_advances_a_stream_past_the_keys_that_it_does_not_want() {
    let api = shared::api();
    let (mut users, mut all) = (Events::ready(&api, "?pattern=user:*").await, Events::ready(&api, "").await);
    set_all(&api, (0..100).map(|n| format!("page:{n}"))).await;
    all.take(100).await;
    // The first heartbeat may have been sent before the writes.
    users.next().await;
    let heartbeat = users.next().await.unwrap();
    assert_eq!(heartbeat.name, "heartbeat");
    api.set("user:1", json!(1)).await;
    assert_eq!(users.summaries(1).await, ["set user:1"]);
    let mut resumed = Events::open(&api, "", &heartbeat.id).await.unwrap();
    assert!(resumed.summaries(2).await.contains(&"set user:1".to_owned()), "the pages were replayed");
}

#[tokio::test]
async fn a_stream_resumes_at_another_router_exactly_after_any_event() {
    let mut cluster = Cluster::start().await;
    cluster.settled().await;
    let (first, second) = (cluster.api(), cluster.start_router().await);
    let mut events = Events::ready(&first, "").await;
    set_all(&first, (0..100).map(|n| format!("early:{n}"))).await;
    let seen = events.take(40).await;
    drop(events);
    set_all(&first, (0..600).map(|n| format!("missed:{n}"))).await;

    let mut events = Events::open(&second, "", &seen[39].id).await.unwrap();
    let replayed = events.take(661).await;
    assert_eq!(replayed[660].name, "ready");
    assert_eq!(keys(&[&seen[..], &replayed[..660]].concat()).len(), 700);
    first.set("live", json!(1)).await;
    assert_eq!(events.summaries(1).await, ["set live"]);

    for (api, id) in [(second.in_namespace("other"), &*seen[0].id), (second, "no-id")] {
        assert_eq!(Events::open(&api, "", id).await.unwrap().summaries(2).await, ["reset", "ready"]);
    }
}

#[tokio::test]
async fn the_loss_of_a_primary_resets_live_and_resumed_streams() {
    let mut cluster = Cluster::start_for_faults().await;
    cluster.settled().await;
    let api = cluster.api();
    let mut events = Events::ready(&api, "").await;
    api.set("k", json!(1)).await;
    let before = events.take(1).await.remove(0);
    let follower = cluster.follower().await;
    cluster.nodes[follower].kill();
    assert_eq!(events.summaries(2).await, ["reset", "ready"]);
    set_all(&api, (0..50).map(|n| n.to_string())).await;
    assert_eq!(keys(&events.take(50).await).len(), 50);

    cluster.restart(follower);
    cluster.settled().await;
    let mut resumed = Events::open(&api, "?kinds=clear", &before.id).await.unwrap();
    assert_eq!(resumed.summaries(2).await, ["reset", "ready"]);
    api.set("last", json!(1)).await;
    assert_eq!(events.summaries(1).await, ["set last"], "the node's return is no reason for a reset");
}

#[tokio::test]
async fn key_patterns_hide_events_and_revocation_ends_the_stream() {
    let cluster = guarded().await;
    let admin = admin(&cluster);
    let (id, key) = made(&admin, json!({"scopes": ["read"], "key_patterns": ["mine:*"]})).await;
    let mut events = Events::ready(&cluster.api().with_key(key), "").await;
    admin.set("theirs:1", json!(1)).await;
    admin.set("mine:1", json!(1)).await;
    assert_eq!(events.summaries(1).await, ["set mine:1"]);
    admin.delete(&format!("/api/keys/{id}")).await.ok();
    admin.set("mine:2", json!(1)).await;
    assert!(events.next().await.is_none());
}

#[tokio::test]
async fn watch_prints_the_changes_that_match() {
    let (namespace, folder) = (shared::namespace(), tempfile::tempdir().unwrap());
    let api = shared::calm().api().in_namespace(&namespace);
    let arguments = ["--url", api.base(), "-n", &namespace, "watch", "user:*", "--count", "2"];
    let mut watch = Process::start("watch", folder.path(), &arguments);
    wait::until("watch to be ready", async || watch.logged().contains("watching").then_some(())).await;
    api.set("order:1", json!(1)).await;
    api.set("user:1", json!(1)).await;
    api.delete("/api/cache/delete/user:1").await.ok();
    assert_eq!(watch.wait().code(), Some(0));
    assert_eq!(watch.printed(), "set     set      user:1\ndelete  del      user:1\n");
}
