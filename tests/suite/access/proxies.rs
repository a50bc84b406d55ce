//! Tests the address of a REST client behind trusted proxies. The test's own connections play the proxy.

use ringhold_harness::{
    cluster::{Cluster, Options},
    http::{Connection, Response},
    wait,
};
use ringhold_router::Trust;
use serde_json::{Value, json};

/// A request that the fast path serves, and one that hyper and axum serve.
const PATHS: [&str; 2] = ["/api/cache/get/k", "/api/whoami"];

async fn behind(proxies: &[&str], router: fn(&mut ringhold_router::Options)) -> (Cluster, Connection) {
    let proxies = proxies.iter().map(|proxy| proxy.parse().expect("a proxy")).collect();
    let trust = Trust { proxies, ..Trust::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, router, trust, ..Options::default() }).await;
    let connection = Connection::open(cluster.router_address()).await.expect("the router listens");
    (cluster, connection)
}

/// Sends a request with one `X-Forwarded-For` header for each of `lines`.
async fn forward(proxy: &mut Connection, (method, path): (&str, &str), lines: &[&str]) -> Response {
    let headers: String = lines.iter().map(|line| ["X-Forwarded-For: ", line, "\r\n"].concat()).collect();
    let request = format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n");
    proxy.call(request.as_bytes()).await.expect("a response")
}

async fn who(proxy: &mut Connection, lines: &[&str]) -> Value {
    let response = forward(proxy, ("GET", "/api/whoami"), lines).await;
    serde_json::from_str::<Value>(&response.text()).expect("JSON")["who"].take()
}

#[tokio::test]
async fn the_header_counts_only_from_a_listed_proxy() {
    for proxies in [&[][..], &["10.0.0.0/8"]] {
        let (_cluster, mut stranger) = behind(proxies, |_| {}).await;
        assert_eq!(who(&mut stranger, &["192.0.2.1"]).await, "address 127.0.0.1", "{proxies:?}");
    }
}

#[tokio::test]
async fn each_request_of_a_kept_alive_connection_has_its_own_client() {
    let (_cluster, mut proxy) = behind(&["127.0.0.1", "10.0.0.0/8"], |_| {}).await;
    for (lines, expected) in [
        (&["192.0.2.1"][..], "address 192.0.2.1"),
        (&[], "address 127.0.0.1"),
        (&["192.0.2.9", "192.0.2.2:4711, 10.1.1.1"], "address 192.0.2.2"),
        (&["192.0.2.9, unknown"], "address 127.0.0.1"),
        (&["[2001:db8::1]:4711"], "address 2001:db8::/64"),
        (&["::ffff:192.0.2.3"], "address 192.0.2.3"),
    ] {
        assert_eq!(who(&mut proxy, lines).await, expected, "{lines:?}");
    }
}

#[tokio::test]
async fn a_proxy_can_be_given_by_name() {
    let (cluster, _) = behind(&["localhost"], |_| {}).await;
    wait::until("the name to be resolved", async || {
        let mut proxy = Connection::open(cluster.router_address()).await.expect("the router listens");
        (who(&mut proxy, &["192.0.2.1"]).await == "address 192.0.2.1").then_some(())
    })
    .await;
}

#[tokio::test]
async fn each_client_has_its_own_rate_limit_and_cannot_choose_another() {
    let (_cluster, mut proxy) = behind(&["127.0.0.1"], |router| {
        (router.requests_per_minute, router.counter_wait) = (2, wait::TIMEOUT);
    })
    .await;
    for (client, path) in ["192.0.2.1", "192.0.2.2"].into_iter().zip(PATHS) {
        let mut statuses = Vec::new();
        for claimed in 1..=3 {
            let line = format!("198.51.100.{claimed}, {client}");
            statuses.push(forward(&mut proxy, ("GET", path), &[&line]).await.status);
        }
        assert_eq!(statuses, [200, 200, 429], "{path}");
    }
}

#[tokio::test]
async fn the_logs_and_the_list_of_clients_name_the_client() {
    let (cluster, mut proxy) = behind(&["127.0.0.1"], |router| router.slow_log.slower_than_us = 0).await;
    let api = cluster.api();
    let has =
        |list: &Value, field: &str, text: &str| list.as_array().expect("a list").iter().any(|row| row[field] == text);
    api.set("gone", json!(1)).await;
    assert_eq!(forward(&mut proxy, ("DELETE", "/api/cache/delete/gone"), &["192.0.2.1"]).await.status, 200);
    let why = api.get("/api/cache/why/gone").await.ok();
    assert!(why.to_string().contains("\"192.0.2.1\""), "{why}");

    assert_eq!(forward(&mut proxy, ("POST", "/api/cache/clear"), &["192.0.2.2"]).await.status, 200);
    let audit = api.get("/api/audit").await.ok();
    assert!(audit.to_string().contains("\"address 192.0.2.2\""), "{audit}");

    forward(&mut proxy, ("GET", PATHS[0]), &["192.0.2.3:4711"]).await;
    let slow = api.get("/api/slowlog").await.ok();
    assert!(
        ["192.0.2.2:0", "192.0.2.3:4711"].iter().all(|address| has(&slow["entries"], "address", address)),
        "{slow}"
    );
    let clients = api.get("/api/clients").await.ok();
    assert!(has(&clients["clients"], "address", "192.0.2.3:4711"), "{clients}");

    forward(&mut proxy, ("GET", PATHS[0]), &[]).await;
    let clients = api.get("/api/clients").await.ok();
    assert!(!clients.to_string().contains("192.0.2."), "the proxy's own request is not the last client's: {clients}");
}

#[tokio::test]
async fn an_api_key_works_beside_a_proxys_password_but_not_beside_another_token() {
    let cluster = super::guarded().await;
    let api = super::admin(&cluster);
    for path in ["/api/cache/get/k", "/api/whoami"] {
        let beside =
            async |other| api.send(api.request(reqwest::Method::GET, path).header("Authorization", other)).await;
        beside("Basic YW5uOmRvb3I=").await.ok();
        let refused = beside("Bearer of-the-gateway").await.refused(401, "unauthorized");
        assert!(refused["detail"].to_string().contains("two different credentials"), "{refused}");
    }
}
