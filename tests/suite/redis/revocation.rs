//! Revocation and expiry reach connections, subscriptions, waits and streams that are already open.

use std::time::Duration;

use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{CLOSED, Client},
    wait,
};
use serde_json::json;

use super::login::Login;
use crate::{
    access::{admin, guarded, made, require_credentials, token_for},
    raw::{Raw, status},
};

async fn revoke(cluster: &Cluster, id: &str) {
    admin(cluster).delete(&format!("/api/keys/{id}")).await.ok();
}

/// Waits until REST refuses a credential.
async fn expired(cluster: &Cluster, credential: &str) {
    let api = cluster.api().with_key(credential);
    wait::until("the credential to expire", async || (api.get("/api/whoami").await.status == 401).then_some(())).await;
}

#[tokio::test]
async fn keys_and_tokens_expire_on_open_connections_when_they_do_over_rest() {
    let cluster = guarded().await;
    Client::admin(&cluster).await;
    let (_, key) = made(&admin(&cluster), json!({"scopes": ["read"], "expires_in": 4})).await;
    let mut clients = Vec::new();
    for credential in [key, token_for("read", 5)] {
        let mut subscriber = Client::logged_in(&cluster, &credential).await;
        subscriber.call("SUBSCRIBE quiet").await;
        clients.push((Client::logged_in(&cluster, &credential).await, subscriber, credential));
    }
    for (mut client, mut subscriber, credential) in clients {
        expired(&cluster, &credential).await;
        assert!(client.call("GET k").await.starts_with("-NOAUTH"));
        assert_eq!(subscriber.reply().await, CLOSED);
    }
}

#[tokio::test]
async fn revocation_ends_waits_and_the_commands_queued_behind_them() {
    let cluster = guarded().await;
    let mut root = Client::admin(&cluster).await;
    root.pipeline("SET lock:job mine\nRINGHOLD.GET loading LEASE 600").await;
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["read", "write"]})).await;
    let mut waiters = Vec::new();
    for wait in ["BLPOP lock-signal:job 600", "RINGHOLD.GET loading LEASE 60 WAIT 60000"] {
        let mut client = Client::logged_in(&cluster, &key).await;
        client.send(&format!("INCR started\n{wait}\nSET late 1")).await;
        waiters.push(client);
    }
    let mut rest = Raw::connect(cluster.router_address()).await;
    let get = |target| format!("GET /api/cache/get/{target} HTTP/1.1\r\nHost: localhost\r\nX-API-Key: {key}\r\n\r\n");
    rest.send(get("other") + &get("loading?lease=60&wait=60000")).await;
    rest.until(|text| text.ends_with('}')).await;
    while root.call("GET started").await != "2" {}
    revoke(&cluster, &id).await;
    for mut client in waiters {
        let replies = [client.reply().await, client.reply().await, client.reply().await];
        assert!(replies[1..].iter().all(|reply| reply.starts_with("-NOAUTH")), "{replies:?}");
    }
    assert_eq!(status(&rest.until(|text| text.ends_with('}')).await), 401);
    assert_eq!(root.call("EXISTS late").await, "0");
}

#[tokio::test]
async fn a_request_body_that_arrives_after_revocation_is_not_applied() {
    let cluster = guarded().await;
    let item = r#"{"key":"late","value":1}"#;
    for (path, kind, body) in [
        ("/api/cache/set", "json", item),
        ("/api/cache/import", "x-ndjson", item),
        ("/api/keys", "json", r#"{"name":"successor","scopes":["admin"]}"#),
    ] {
        let (id, key) = made(&admin(&cluster), json!({"scopes": ["admin"]})).await;
        let mut raw = Raw::connect(cluster.router_address()).await;
        let fields = format!("X-API-Key: {key}\r\nContent-Type: application/{kind}\r\nContent-Length: {}", body.len());
        raw.send(format!("POST {path} HTTP/1.1\r\nHost: localhost\r\n{fields}\r\nExpect: 100-continue\r\n\r\n")).await;
        raw.until(|text| text.contains("100 Continue")).await;
        revoke(&cluster, &id).await;
        raw.try_send(body).await;
        assert_eq!(status(&raw.until(|text| text.ends_with('}')).await), 401, "{path}");
    }
    assert_eq!(admin(&cluster).value("late").await, None);
}

#[tokio::test]
async fn revocation_breaks_off_an_export() {
    let cluster = guarded().await;
    let mut root = Client::admin(&cluster).await;
    // The export must span several pages and exceed the socket buffers.
    let value = "v".repeat(10_000);
    for batch in 0..40 {
        root.pipeline(&(0..100).map(|n| format!("SET {batch}:{n} {value}\n")).collect::<String>()).await;
    }
    let (id, key) = made(&admin(&cluster), json!({"scopes": ["read"]})).await;
    let mut raw = Raw::connect(cluster.router_address()).await;
    let fields = format!("Host: localhost\r\nX-API-Key: {key}\r\nConnection: close");
    raw.send(format!("GET /api/cache/export HTTP/1.1\r\n{fields}\r\n\r\n")).await;
    assert!(raw.some(12).await.ends_with(b"200"));
    revoke(&cluster, &id).await;
    assert!(!raw.until_closed().await.ends_with("\r\n0\r\n\r\n"), "the export was completed");
}

#[tokio::test]
async fn a_login_with_another_key_ends_subscriptions_and_watches() {
    let cluster = guarded().await;
    Client::admin(&cluster).await;
    let key = async |namespace| {
        made(&admin(&cluster), json!({"scopes": ["read", "write"], "namespaces": [namespace]})).await.1
    };
    let (shop, blog) = (key("shop").await, key("blog").await);
    let (mut client, mut publisher) =
        (Client::logged_in(&cluster, &shop).await, Client::logged_in(&cluster, &shop).await);
    client.pipeline(&format!("HELLO 3\nWATCH stock\nSUBSCRIBE orders\nAUTH {shop}")).await;
    assert_eq!(publisher.call("PUBLISH orders first").await, "1", "the same key keeps its subscriptions");
    assert_eq!(client.reply().await, "[message orders first]");
    assert_eq!(client.call(&format!("AUTH {blog}")).await, "OK");
    let unsubscribed = async { while publisher.call("PUBLISH orders secret").await != "0" {} };
    tokio::time::timeout(Duration::from_secs(20), unsubscribed).await.expect("the subscription ends");
    let replies = client.pipeline("MULTI\nEXEC").await;
    assert!(replies[0] == "OK" && replies[1].starts_with("-NOPERM"), "{replies:?}");
}

/// Returns the status of an admin call that waits for the router's only connection slot, which is busy for 8 seconds.
async fn status_after_waiting(router: fn(&mut ringhold_router::Options), token_lifetime_s: u8) -> u16 {
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let mut holder = Client::admin(&cluster).await;
    holder.call("SET lock:job mine").await;
    holder.send("BLPOP lock-signal:job 8").await;
    let mut raw = Raw::connect(cluster.router_address()).await;
    let token = token_for("admin", token_lifetime_s.into());
    raw.send(format!("GET /api/keys HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n")).await;
    status(&raw.until(|text| text.ends_with('}')).await)
}

#[tokio::test]
async fn the_wait_for_a_connection_slot_ends_with_the_credential_or_the_request_timeout() {
    let patient = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        (router.connections_max, router.request_timeout) = (1, wait::TIMEOUT);
    };
    let hasty = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        (router.connections_max, router.request_timeout) = (1, Duration::from_secs(3));
    };
    assert_eq!(tokio::join!(status_after_waiting(patient, 3), status_after_waiting(hasty, 100)), (401, 503));
}
