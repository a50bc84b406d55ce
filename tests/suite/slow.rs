//! Clients that are slow or violate the HTTP protocol.

use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_harness::cluster::{Cluster, Options};
use ringhold_router::ClientTimeouts;

use crate::{
    raw::{Raw, exchange, status},
    shared::{self, Shared},
};

/// The client timeout of the router in this file.
const TIMEOUT: Duration = Duration::from_millis(1_500);

/// A shared cluster whose router has short client timeouts.
static HASTY: LazyLock<Shared> = LazyLock::new(|| {
    Shared::start(Options {
        nodes: 1,
        router: |router| {
            router.patience = ClientTimeouts {
                head: TIMEOUT,
                idle: TIMEOUT * 4,
                body: TIMEOUT,
                body_rate_min: 1_000_000,
                write_stall: TIMEOUT,
            };
        },
        ..Options::default()
    })
});

async fn hasty() -> (Raw, Instant) {
    let (address, start) = (HASTY.cluster().router_address(), Instant::now());
    (Raw::connect(address).await, start)
}

/// Asserts that the time since `start` is roughly the client timeout.
#[track_caller]
fn assert_in_time(start: Instant) {
    let taken = start.elapsed();
    assert!(taken >= TIMEOUT / 2 && taken < TIMEOUT * 8, "{taken:?}");
}

/// Sends a byte at a time until the router closes the connection. Fails if it does not do so in time.
async fn drip(raw: &mut Raw, byte: u8, start: Instant) {
    while raw.try_send([byte]).await {
        assert!(start.elapsed() < TIMEOUT * 8, "the connection is still open");
        tokio::time::sleep(TIMEOUT / 10).await;
    }
}

#[tokio::test]
async fn a_client_that_sends_nothing_is_closed() {
    let (mut raw, start) = hasty().await;
    assert_eq!(raw.until_closed().await, "");
    assert_in_time(start);
}

#[tokio::test]
async fn half_a_head_is_closed() {
    for part in ["G", "GET / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: x\r\nX-Half: "] {
        let (mut raw, start) = hasty().await;
        raw.send(part).await;
        let response = raw.until_closed().await;
        assert!(response.is_empty() || status(&response) == 408, "{response}");
        assert_in_time(start);
    }
}

#[tokio::test]
async fn a_head_that_drips_in_is_closed_however_steadily_it_drips() {
    let (mut raw, start) = hasty().await;
    raw.send("GET / HTTP/1.1\r\nHost: x\r\nX-Long: ").await;
    drip(&mut raw, b'a', start).await;
    raw.until_closed().await;
    assert_in_time(start);
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_its_last_answer() {
    let (mut raw, start) = hasty().await;
    raw.send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n").await;
    raw.until(|text| text.contains("healthy")).await;
    raw.until_closed().await;
    assert_in_time(start);
}

#[tokio::test]
async fn half_a_body_is_408_and_closed() {
    let paths =
        ["/api/cache/set", "/api/cache/set-batch", "/api/cache/invalidate", "/api/cache/config", "/api/cache/import"];
    let parts = [("Content-Length: 100", "{\"a\":"), ("Transfer-Encoding: chunked", "5\r\n{\"a\":\r\n")];
    let tries = paths.iter().flat_map(|path| parts.map(|part| (*path, part)));
    join_all(tries.map(async |(path, (framing, part))| {
        let (mut raw, start) = hasty().await;
        raw.send(format!(
            "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n{framing}\r\n\r\n{part}"
        ))
        .await;
        let response = raw.until_closed().await;
        assert!(status(&response) == 408 && response.contains("request_timeout"), "{path}: {response}");
        assert_in_time(start);
    }))
    .await;
}

#[tokio::test]
async fn a_body_that_drips_in_is_408_and_closed() {
    join_all(["/api/cache/set", "/api/cache/import"].map(async |path| {
        let (mut raw, start) = hasty().await;
        raw.send(format!(
            "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 1000\r\n\r\n"
        ))
        .await;
        drip(&mut raw, b' ', start).await;
        let response = raw.until_closed().await;
        assert!(response.is_empty() || status(&response) == 408, "{response}");
        assert_in_time(start);
    }))
    .await;
}

#[tokio::test]
async fn a_client_that_does_not_read_is_closed() {
    let api = HASTY.cluster().api().in_namespace(&shared::namespace());
    for n in 0..20 {
        api.set(&format!("k{n}"), serde_json::json!("x".repeat(1_000_000))).await;
    }
    let namespace =
        api.get("/api/cache/export?pattern=nothing").await.ok()["namespace"].as_str().expect("a name").to_owned();
    let (mut raw, start) = hasty().await;
    raw.send(format!("GET /api/cache/export HTTP/1.1\r\nHost: x\r\nX-Cache-Namespace: {namespace}\r\n\r\n")).await;
    let first = raw.some(100).await;
    assert!(first.starts_with(b"HTTP/1.1 200"));
    tokio::time::sleep(TIMEOUT * 4).await;
    let rest = raw.until_closed().await;
    assert!(!rest.contains("\"complete\":true") && rest.len() < 20_000_000, "the answer was cut off");
    assert_in_time(start);
}

#[tokio::test]
async fn a_head_that_is_too_large_is_431() {
    let address = shared::calm().router_address();
    let with_headers = |count: usize| {
        let headers: String = (0..count).map(|n| format!("X-{n}: y\r\n")).collect();
        format!("GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}\r\n")
    };
    assert_eq!(status(&exchange(address, with_headers(98)).await), 200);
    assert_eq!(status(&exchange(address, with_headers(101)).await), 431);
    let long = format!("GET /{} HTTP/1.1\r\nHost: x\r\n\r\n", "a".repeat(65_600));
    assert_eq!(status(&exchange(address, long).await), 431);
    let wide = format!("GET / HTTP/1.1\r\nHost: x\r\nX-Wide: {}\r\n\r\n", "a".repeat(300_000));
    assert_eq!(status(&exchange(address, wide).await), 431);
}

#[tokio::test]
async fn contradictory_framing_is_refused_and_closed() {
    let address = shared::calm().router_address();
    let body = "{\"key\":\"k\",\"value\":1}";
    for headers in [
        "Content-Length: 21\r\nContent-Length: 22\r\n",
        "Content-Length: 21, 22\r\n",
        "Content-Length: -1\r\n",
        "Content-Length: x\r\n",
        "Content-Length: 99999999999999999999\r\n",
        "Transfer-Encoding: gzip\r\n",
        "Transfer-Encoding: chunked, gzip\r\n",
    ] {
        let request =
            format!("POST /api/cache/set HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n{headers}\r\n{body}");
        let response = exchange(address, request).await;
        assert!([400, 411, 413, 501].contains(&status(&response)), "{headers}: {response}");
    }
    // Guards against request smuggling: a body with both `Content-Length` and chunked encoding must not be read as two
    // requests.
    let smuggled = format!(
        "POST /api/cache/set HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {}\r\nTransfer-Encoding: chunked\r\n\r\n\
         0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: x\r\n\r\n",
        body.len()
    );
    let response = exchange(address, smuggled).await;
    assert!(response.matches("HTTP/1.1 ").count() == 1 && status(&response) == 400, "{response}");
    for garbage in [
        "\u{0}\u{1}\u{2}\r\n\r\n",
        "GET\r\n\r\n",
        "GET / HTTP/9.9\r\n\r\n",
        "GET /a b HTTP/1.1\r\n\r\n",
        "\r\n\r\nhello\r\n\r\n",
    ] {
        let response = exchange(address, garbage).await;
        assert!(response.is_empty() || status(&response) >= 400, "{garbage:?}: {response}");
    }
}

#[tokio::test]
async fn a_client_that_asks_before_it_sends_is_told_to_go_on_or_refused() {
    let address = shared::calm().router_address();
    let head = |length: usize| {
        format!(
            "POST /api/cache/set HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nConnection: close\r\n\
             X-Cache-Namespace: {}\r\nContent-Length: {length}\r\nExpect: 100-continue\r\n\r\n",
            shared::namespace()
        )
    };
    let body = "{\"key\":\"k\",\"value\":1}";
    let mut raw = Raw::connect(address).await;
    raw.send(head(body.len())).await;
    raw.until(|text| text.starts_with("HTTP/1.1 100 Continue\r\n\r\n")).await;
    raw.send(body).await;
    assert_eq!(status(&raw.until_closed().await), 200);
    let mut raw = Raw::connect(address).await;
    raw.send(head(100_000_000)).await;
    assert_eq!(status(&raw.until_closed().await), 413);
}

#[tokio::test]
async fn a_refused_upload_is_answered_although_it_still_comes() {
    let cluster: &Cluster = shared::calm();
    let mut raw = Raw::connect(cluster.router_address()).await;
    let head =
        "POST /api/cache/set HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 20000000\r\n\r\n";
    raw.send(head).await;
    for _ in 0..20 {
        raw.send(vec![b' '; 1_000_000]).await;
    }
    let response = raw.until_closed().await;
    assert!(status(&response) == 413 && response.contains("too_large"), "{response}");
}

#[tokio::test]
async fn a_refusal_that_leaves_a_body_unread_says_that_the_connection_closes() {
    let address = shared::calm().router_address();
    let large = 1_000_000;
    for (head, code) in [
        ("POST /nowhere HTTP/1.1".to_owned(), 404),
        ("PUT /api/cache/set HTTP/1.1".to_owned(), 405),
        ("POST /api/cache/set HTTP/1.1\r\nContent-Type: text/plain".to_owned(), 415),
        ("POST /api/cache/clear HTTP/1.1\r\nX-Cache-Namespace: a b".to_owned(), 422),
        ("POST /api/cache/clear?pattern= HTTP/1.1".to_owned(), 422),
    ] {
        let mut raw = Raw::connect(address).await;
        raw.send(format!("{head}\r\nHost: x\r\nContent-Length: {large}\r\n\r\n")).await;
        let response = raw.until(|text| text.contains("request_id")).await;
        assert_eq!(status(&response), code, "{head}");
        assert!(response.contains("connection: close\r\n"), "{response}");
        raw.until_closed().await;
    }
}

/// With fewer connection slots than workers, whichever worker accepts a connection must be able to get the slot.
#[tokio::test]
async fn a_worker_that_nobody_calls_takes_no_connection_from_the_others() {
    let router = |options: &mut ringhold_router::Options| (options.workers, options.connections_max) = (4, 1);
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    for _ in 0..20 {
        let response =
            exchange(cluster.router_address(), "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
        assert_eq!(status(&response), 200);
    }
}
