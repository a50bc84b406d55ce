//! One tenant cannot use up the pub/sub buffers or the connection slots of the others.

use futures_util::future::join_all;
use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{CLOSED, Client},
};
use serde_json::{Value, json};

use super::login::Login;
use crate::access::{admin, guarded, made, require_credentials};

fn tenant(namespace: &str) -> Value {
    json!({"scopes": ["read", "write"], "namespaces": [namespace]})
}

#[tokio::test]
async fn a_burst_in_one_namespace_disconnects_no_subscriber_of_another() {
    let router = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        (router.workers, router.request_timeout) = (1, ringhold_harness::wait::TIMEOUT);
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    Client::admin(&cluster).await;
    let (mut calm, (_, busy)) =
        (Client::with_new_key(&cluster, tenant("calm")).await, made(&admin(&cluster), tenant("busy")).await);
    calm.call("SUBSCRIBE news").await;
    let mut subscriber = Client::logged_in(&cluster, &busy).await;
    subscriber.call("SUBSCRIBE images").await;
    let mut publishers = join_all((0..48).map(|_| Client::logged_in(&cluster, &busy))).await;
    let publish = format!("PUBLISH images {}", "m".repeat(1_000_000));
    join_all(publishers.iter_mut().map(|publisher| publisher.call(&publish))).await;
    Client::with_new_key(&cluster, tenant("calm")).await.call("PUBLISH news hello").await;
    assert_eq!(calm.reply().await, "[message news hello]");
}

#[tokio::test]
async fn a_subscriber_that_does_not_read_is_dropped_at_its_buffer_limit() {
    let router = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        router.patience.write_stall = std::time::Duration::from_secs(3_600);
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let (mut stuck, mut publisher) = (Client::admin(&cluster).await, Client::admin(&cluster).await);
    stuck.call("SUBSCRIBE news").await;
    let (publish, mut megabytes) = (format!("PUBLISH news {}", "m".repeat(1_000_000)), 0);
    while publisher.call(&publish).await != "0" {
        megabytes += 1;
        assert!(megabytes < 80, "it still counts as a subscriber");
    }
    assert!(megabytes >= 32, "{megabytes}");
}

#[tokio::test]
async fn channels_have_bounded_names_and_belong_to_their_namespace() {
    let cluster = guarded().await;
    Client::admin(&cluster).await;
    let mut client = Client::with_new_key(&cluster, tenant("shop")).await;
    let long = "c".repeat(5_000);
    for command in [format!("SUBSCRIBE {long}"), format!("PUBLISH {long} hello")] {
        let refused = client.call(&command).await;
        assert!(refused.starts_with("-ERR") && refused.contains("4096"), "{refused:.40}");
    }
    assert_eq!(client.call("SUBSCRIBE news").await, "[subscribe news 1]");
    for (namespace, channels) in [("shop", "[news]"), ("blog", "[]")] {
        assert_eq!(Client::with_new_key(&cluster, tenant(namespace)).await.call("PUBSUB CHANNELS").await, channels);
    }
}

const SLOTS: usize = 8;

#[tokio::test]
async fn a_tenant_may_use_every_connection_slot_until_others_need_their_share() {
    let router = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        router.connections_max = SLOTS;
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    Client::admin(&cluster).await;
    let mut keys = Vec::new();
    for namespace in ["greedy", "greedy", "calm"] {
        keys.push(made(&admin(&cluster), tenant(namespace)).await.1);
    }
    // Fill every connection slot with a client that is blocked in `BLPOP`. Such connections cannot be closed as idle.
    let mut held = Vec::new();
    for _ in 0..SLOTS {
        let mut client = Client::logged_in(&cluster, &keys[0]).await;
        client.call("SET lock:job mine").await;
        client.send("BLPOP lock-signal:job 600").await;
        held.push(client);
    }
    // Open more connections of the greedy tenant, which wait for a slot ahead of the other clients' connections.
    for _ in 0..SLOTS {
        let mut client = Client::connect(cluster.redis_addresses()[0]).await;
        client.send(&format!("AUTH {}\nBLPOP lock-signal:job 600", keys[0])).await;
        held.push(client);
    }
    for key in &keys[1..] {
        let mut client = Client::logged_in(&cluster, key).await;
        assert_eq!(client.call("SET k v").await, "OK");
        held.push(client);
    }
    let rest = ringhold_harness::client::Api::new(cluster.api().base());
    assert_eq!(rest.get("/livez").await.status, 200);
    assert_eq!(rest.with_key(&keys[2]).in_namespace("calm").value("k").await, Some("v".into()));
}

#[tokio::test]
async fn a_subscriber_is_not_idle() {
    let router = |router: &mut ringhold_router::Options| router.connections_max = 3;
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let address = cluster.redis_addresses()[0];
    let mut subscriber = Client::connect(address).await;
    while subscriber.call("SUBSCRIBE news").await.starts_with('-') {}
    let mut idle = Vec::new();
    for _ in 0..5 {
        let mut client = Client::connect(address).await;
        assert_eq!(client.call("PING").await, "PONG");
        idle.push(client);
    }
    idle[4].call("PUBLISH news one").await;
    assert_eq!(subscriber.reply().await, "[message news one]");
    assert_eq!(idle[0].reply().await, CLOSED);
}

#[tokio::test]
async fn only_patterns_that_every_publish_may_have_to_try_are_limited_in_number() {
    let cluster = guarded().await;
    Client::admin(&cluster).await;
    let subscribe = async |namespace, pattern: &str, count| {
        let mut client = Client::with_new_key(&cluster, tenant(namespace)).await;
        let patterns: Vec<String> = (0..count).map(|n: usize| pattern.replace('N', &n.to_string())).collect();
        (client.call(&format!("PSUBSCRIBE {}", patterns.join(" "))).await, client)
    };
    let (refused, _) = subscribe("shop", "*:N:*", 1_025).await;
    assert!(refused.starts_with("-ERR") && refused.contains("1024"), "{refused}");
    let (first, _prefixes) = subscribe("shop", "user:N:*", 2_000).await;
    let (second, _others) = subscribe("shop", "*:N:*", 1_024).await;
    assert_eq!([first, second], ["[psubscribe user:0:* 1]", "[psubscribe *:0:* 1]"]);
    let mut publisher = Client::with_new_key(&cluster, tenant("shop")).await;
    assert_eq!(publisher.call("PUBLISH user:7:inbox hello").await, "2");
}
