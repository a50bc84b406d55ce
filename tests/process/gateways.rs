//! The command line behind gateways that respond in place of the router.

use std::{
    fs,
    path::Path,
    process::Output,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use axum::{
    body::Bytes,
    http::{HeaderMap, HeaderName, StatusCode},
};
use ringhold_harness::{
    process::{command, free_address},
    wait,
};
use serde_json::json;
use tempfile::TempDir;
use tokio::{net::TcpListener, task::JoinSet};

use crate::{dev::Dev, outside::Killed, proxies::nginx};

/// A command line for each way in which the commands read a response. `URL` stands for the gateway.
const LINES: [&str; 19] = [
    "set k 1",
    "get k",
    "delete k",
    "clear --all",
    "set k bytes --raw",
    "get k --raw",
    "health URL",
    "health URL --live",
    "doctor",
    "export -",
    "export - --format json",
    "import items.json",
    "warm items.json",
    "warm --from database",
    "watch",
    "backup all.backup",
    "bench --seconds 1",
    "cluster status",
    "advise",
];

/// A server that gives one response to all requests.
struct Mock {
    url: String,
    requests: Arc<AtomicUsize>,
    _server: JoinSet<std::io::Result<()>>,
}

impl Mock {
    async fn start(status: u16, headers: &[(&'static str, &str)], body: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let status = StatusCode::from_u16(status).expect("a status");
        let header =
            |(name, value): &(&'static str, &str)| (HeaderName::from_static(name), value.parse().expect("a value"));
        let (headers, requests) = (headers.iter().map(header).collect::<HeaderMap>(), Arc::new(AtomicUsize::new(0)));
        let counter = requests.clone();
        let respond = move |_: Bytes| async move {
            counter.fetch_add(1, SeqCst);
            (status, headers, body)
        };
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        Self { url, requests, _server: server }
    }
}

fn run(folder: &Path, url: &str, line: &str) -> Output {
    let words: Vec<_> = line.split(' ').map(|word| if word == "URL" { url } else { word }).collect();
    command(folder, &words).env("RINGHOLD_URL", url).env("CACHE_API_KEY", "key").output().expect("the binary starts")
}

/// Runs a command that must fail with exit code 1, and returns all that it has printed.
#[track_caller]
fn refused(folder: &Path, url: &str, line: &str) -> String {
    let output = run(folder, url, line);
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(1), "{line}: {said}");
    said
}

fn folder_with_items() -> TempDir {
    let folder = TempDir::new().expect("a temporary folder");
    fs::write(folder.path().join("items.json"), r#"{"a": 1}"#).expect("written");
    folder
}

async fn start_gateway(dev: &Dev, directives: &str) -> (Killed, String) {
    let listen = free_address();
    let location = format!("location / {{ proxy_pass {}; proxy_http_version 1.1; {directives} }}", dev.url);
    let gateway = nginx(dev.folder.path(), &format!("server {{ listen {listen}; {location} }}"));
    wait::until("nginx to listen", async || tokio::net::TcpStream::connect(listen).await.ok()).await;
    (gateway, format!("http://{listen}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_follows_a_redirect() {
    let (folder, page) = (folder_with_items(), Mock::start(200, &[], "Please sign in").await);
    let location = format!("{}/sign-in?session=hunter2", page.url);
    let gateway = Mock::start(307, &[("location", &location)], "").await;
    for line in LINES {
        let said = refused(folder.path(), &gateway.url, line);
        assert_eq!(page.requests.load(SeqCst), 0, "{line}");
        assert!(said.contains(&format!("redirected the request to {}/sign-in ", page.url)), "{line}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_takes_a_foreign_response_for_that_of_a_router() {
    let (folder, id) = (folder_with_items(), ("x-request-id", "f3a1"));
    let json = ("content-type", "application/json");
    for (status, headers, body) in [
        (200, &[("content-type", "text/html"), ("etag", "\"5f-1a\""), id][..], "<html>Please sign in</html>"),
        (200, &[json, id], r#"{"status": "healthy", "version": "1.0"}"#),
        (200, &[json], r#"{"success": true, "message": "ok"}"#),
        (200, &[json, id], r#"{"success": false, "message": "Please sign in"}"#),
        (200, &[], "ok\n"),
        (204, &[id], ""),
        (404, &[json, id, ("cache-status", "Edge; fwd=miss")], r#"{"detail": "Not Found"}"#),
    ] {
        let gateway = Mock::start(status, headers, body).await;
        for line in LINES {
            let said = refused(folder.path(), &gateway.url, line);
            assert!(said.contains("does not come from Ringhold"), "{line} with {status} {body}: {said}");
            assert!(run(folder.path(), &gateway.url, line).stdout.is_empty() || line == "doctor", "{line}: {body}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_refusal_of_a_proxy_is_named_without_wrong_advice() {
    let folder = folder_with_items();
    for status in [401, 403, 407, 413, 429, 502, 503, 504] {
        for body in ["<html><title>No</title></html>", r#"{"message": "No", "request_id": "f3a1"}"#] {
            let gateway = Mock::start(status, &[], body).await;
            for line in ["set k 1", "get k --raw", "import items.json", "health URL", "doctor"] {
                let said = refused(folder.path(), &gateway.url, line);
                assert!(said.contains("a proxy") && said.contains(&format!("HTTP {status}")), "{line}: {said}");
                for advice in ["--url", "--api-key", "CACHE_MAX", "try again", "<html>"] {
                    assert!(!said.contains(advice), "{line}: {said}");
                }
            }
        }
    }
}

#[tokio::test]
#[cfg_attr(not(has_nginx), ignore = "nginx is not installed")]
async fn a_restore_above_the_size_limit_of_nginx_names_that_limit() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    let ((_nginx, url), folder) = (start_gateway(&dev, "").await, dev.folder.path());
    for key in ["a", "b", "c"] {
        dev.api().set(key, json!("x".repeat(500_000))).await;
    }
    for line in ["backup all.backup", "export all.ndjson", "clear --all"] {
        assert!(run(folder, &url, line).status.success(), "{line}");
    }
    for line in ["restore all.backup", "import all.ndjson"] {
        let said = refused(folder, &url, line);
        assert!(said.contains("client_max_body_size") && !said.contains("--url"), "{line}: {said}");
        assert!(!said.contains("; repeat it"), "{line}: {said}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_nginx), ignore = "nginx is not installed")]
async fn commands_work_through_a_proxy_that_changes_headers() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    let folder = dev.folder.path();
    fs::write(folder.join("items.json"), r#"{"a": 1}"#).expect("written");
    for directives in [
        "proxy_hide_header X-Request-Id; charset utf-8; charset_types *;",
        "proxy_set_header X-Request-Id $request_id; add_header Cache-Status 'Edge; fwd=miss' always;",
    ] {
        let (_nginx, url) = start_gateway(&dev, directives).await;
        for line in LINES.into_iter().filter(|line| !["watch", "bench --seconds 1", "doctor"].contains(line)) {
            let output = run(folder, &url, line);
            assert!(output.status.success(), "{line} with {directives}: {output:?}");
        }
        assert_eq!(run(folder, &url, "get nothing --raw").status.code(), Some(3));
    }
}

#[test]
fn an_unreachable_router_says_that_proxy_variables_are_ignored() {
    let (folder, url) = (folder_with_items(), format!("http://{}", free_address()));
    let said = |proxy: &str| {
        let output = command(folder.path(), &["stats", "--url", &url]).env("http_proxy", proxy).output();
        String::from_utf8(output.expect("the binary starts").stderr).expect("UTF-8")
    };
    assert!(said(&url).contains("ignores http_proxy"), "{}", said(&url));
    assert!(!said("").contains("proxy"), "{}", said(""));
}
