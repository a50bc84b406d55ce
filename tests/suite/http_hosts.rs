//! Tests the validation of the `Host` header, for browsers and for other clients.

use std::net::SocketAddr;

use ringhold_harness::cluster::{Cluster, Options};
use serde_json::json;

use crate::{
    raw::{exchange, status},
    shared,
};

const BROWSER: &str = "User-Agent: Mozilla/5.0 (X11; Linux x86_64)\r\n";

/// Sends a request with the given request line and headers, and returns the response.
async fn ask(address: SocketAddr, line: &str, headers: &str) -> String {
    exchange(address, format!("{line}\r\n{headers}Connection: close\r\nContent-Length: 0\r\n\r\n")).await
}

#[tokio::test]
async fn a_request_says_exactly_once_whom_it_calls() {
    let address = shared::calm().router_address();
    for line in ["GET /api/cache/get/k", "GET /livez", "OPTIONS /livez", "POST /api/cache/incr/k", "GET /nowhere"] {
        for headers in ["", "Host: a\r\nHost: a\r\n", "Host: a\r\nHost: b\r\n"] {
            let response = ask(address, &format!("{line} HTTP/1.1"), headers).await;
            assert!(status(&response) == 400 && response.contains("bad_request"), "{line} {headers:?}: {response}");
        }
    }
    assert_eq!(status(&ask(address, "GET /livez HTTP/1.1", "Host:\r\n").await), 200);
    let old = exchange(address, "GET /livez HTTP/1.0\r\n\r\n").await;
    assert!(old.starts_with("HTTP/1.0 200"), "{old}");
}

/// Guards against DNS rebinding, in which a web page whose name resolves to this machine could read and write its
/// visitor's cache.
#[tokio::test]
async fn browsers_call_a_router_on_loopback_by_its_own_names_only() {
    let api = shared::api();
    api.set("k", json!("secret")).await;
    let address = shared::calm().router_address();
    let port = address.port();
    let lines = ["GET /api/cache/get/k HTTP/1.1", "GET /api/cache/keys HTTP/1.1", "POST /api/cache/incr/n HTTP/1.1"];
    for line in lines {
        for headers in [
            format!("Host: evil.example:{port}\r\n{BROWSER}"),
            format!("Host: evil.example:{port}\r\nOrigin: http://evil.example:{port}\r\n"),
            format!("Host: localhost.evil.example\r\nSec-Fetch-Site: same-origin\r\n{BROWSER}"),
        ] {
            let response = ask(address, line, &headers).await;
            assert!(status(&response) == 403 && response.contains("ALLOWED_HOSTS"), "{line} {headers}: {response}");
        }
        for host in [format!("localhost:{port}"), format!("app.localhost:{port}"), address.to_string(), "[::1]".into()]
        {
            let response = ask(address, line, &format!("Host: {host}\r\n{BROWSER}")).await;
            assert_eq!(status(&response), 200, "{line} {host}: {response}");
        }
        let program = ask(address, line, "Host: cache\r\nUser-Agent: curl/8.5.0\r\n").await;
        assert_eq!(status(&program), 200, "{line}: {program}");
    }
}

#[tokio::test]
async fn a_router_on_all_addresses_refuses_foreign_pages_and_serves_other_clients_under_any_name() {
    let router = |router: &mut ringhold_router::Options| router.address.set_ip([0, 0, 0, 0].into());
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let address = SocketAddr::from(([127, 0, 0, 1], cluster.router_address().port()));
    for (headers, expected) in [
        (BROWSER.to_owned(), 403),
        ("Origin: http://cache:8000\r\n".to_owned(), 403),
        (format!("Origin: http://localhost:3000\r\n{BROWSER}"), 200),
        ("User-Agent: node\r\nSec-Fetch-Mode: cors\r\nAccept-Language: *\r\n".to_owned(), 200),
    ] {
        for line in
            ["GET /api/cache/export HTTP/1.1", "GET /api/cache/get/k HTTP/1.1", "POST /api/cache/incr/n HTTP/1.1"]
        {
            let response = ask(address, line, &format!("Host: cache:8000\r\n{headers}")).await;
            assert_eq!(status(&response), expected, "{line} {headers}");
        }
    }
}

#[tokio::test]
async fn names_may_be_listed_and_then_hold_where_others_listen_too() {
    let router = |router: &mut ringhold_router::Options| {
        router.address.set_ip([0, 0, 0, 0].into());
        router.allowed_hosts = vec!["cache.example".into(), ".shop.example".into()];
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let address = SocketAddr::from(([127, 0, 0, 1], cluster.router_address().port()));
    for (headers, expected) in [
        (format!("Host: Cache.Example:8000\r\n{BROWSER}"), 200),
        (format!("Host: shop.example\r\n{BROWSER}"), 200),
        (format!("Host: eu.cache.Shop.example:8000\r\n{BROWSER}"), 200),
        (format!("Host: myshop.example\r\n{BROWSER}"), 403),
        (format!("Host: shop.example.other\r\n{BROWSER}"), 403),
        (format!("Host: other.example\r\n{BROWSER}"), 403),
        ("Host: other.example\r\n".to_owned(), 200),
    ] {
        assert_eq!(status(&ask(address, "GET /api/cache/keys HTTP/1.1", &headers).await), expected, "{headers}");
    }
}
