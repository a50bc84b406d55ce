//! Details of RFC 9110, 9111, 9112 and 9211 that must hold on the fast path and through hyper alike.

use reqwest::Method;
use ringhold_harness::wait::TIMEOUT;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    raw::{Raw, status},
    shared,
};

/// Request lines: one that the fast path serves, and one that only hyper does.
const LINES: [&str; 2] = ["GET /api/cache/get/k HTTP/1.1", "GET /api/cache/stats HTTP/1.1"];

/// Sends a request, shuts down the sending side, and returns everything that arrives.
async fn half_closed(request: &str) -> String {
    let mut stream = TcpStream::connect(shared::calm().router_address()).await.expect("the router listens");
    stream.write_all(request.as_bytes()).await.expect("the connection is open");
    stream.shutdown().await.expect("the connection is open");
    let mut response = String::new();
    let read = timeout(TIMEOUT, stream.read_to_string(&mut response)).await;
    read.expect("the router closes the connection").expect("it closes cleanly");
    response
}

#[tokio::test]
async fn a_client_that_shuts_down_its_sending_side_gets_its_response() {
    for line in LINES {
        for connection in ["", "Connection: close\r\n"] {
            let response = half_closed(&format!("{line}\r\nHost: localhost\r\n{connection}\r\n")).await;
            assert!(response.starts_with("HTTP/1.1 200"), "{line} {connection:?}: {response:?}");
        }
    }
}

#[tokio::test]
async fn a_host_header_that_is_no_host_and_port_is_400() {
    let valid = ["cache", "my_cache.example:8000", "[::1]:8000", "[fe80::1%25eth0]", "10.0.0.1:", ""];
    let invalid = ["a b/c", "a/b", "user@cache", "cache:port", "a:1:2", "[::1", "[::1]x", "::1"];
    for line in LINES {
        for (hosts, expected) in [(&valid[..], 200), (&invalid[..], 400)] {
            for host in hosts {
                let mut raw = Raw::connect(shared::calm().router_address()).await;
                let response = raw.ask(&format!("{line}\r\nHost: {host}\r\n\r\n"), "\r\n\r\n").await;
                assert_eq!(response.as_deref().map(status), Some(expected), "{line} with Host: {host}");
            }
        }
    }
}

#[tokio::test]
async fn the_identity_coding_is_recognised_in_any_case() {
    let api = shared::api();
    for (path, body) in [("set", json!({"key": "k", "value": 1})), ("import", json!({"k": 1}))] {
        let request = api.request(Method::POST, &format!("/api/cache/{path}")).json(&body);
        api.send(request.header("Content-Encoding", "Identity")).await.ok();
    }
}

#[tokio::test]
async fn age_and_cache_status_reach_browsers_and_revalidating_clients() {
    let api = shared::api();
    api.post("/api/cache/set", &json!({"key": "k", "value": 1, "ttl": 0})).await.ok();
    let revalidation = || api.request(Method::GET, "/api/cache/get/k").header("If-None-Match", "*");
    let from_browser = api.send(revalidation().header("Origin", "http://localhost:3000")).await;
    let exposed = from_browser.header("access-control-expose-headers").unwrap_or_default().to_owned();
    for name in ["age", "cache-status"] {
        assert!(exposed.split(',').any(|one| one.trim() == name), "{name} is not in {exposed}");
    }
    for response in [api.send(revalidation()).await, from_browser] {
        assert_eq!((response.status, response.header("cache-status")), (304, Some("Ringhold; hit")));
        assert!(response.header("age").is_some());
    }
}
