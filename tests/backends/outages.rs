//! Backends that are unreachable at the start, crash, hang and recover.

use std::time::{Duration, Instant};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    process,
    server::{Server, redis_at},
    wait,
};
use ringhold_node::backend::{DatabaseSettings, Driver, Settings, database::Database};
use ringhold_router::{Authentication, Secret};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};

use crate::cluster::{item, set, start};

/// The longest time that a request may take in these tests: its timeout, plus a margin for busy machines.
pub const ANSWER_MAX: Duration = Duration::from_secs(10);

async fn health(api: &Api) -> Value {
    api.get("/health").await.ok()
}

pub async fn healthy(api: &Api) {
    wait::until("health to be `healthy`", async || (health(api).await["status"] == "healthy").then_some(())).await;
}

/// Waits until `/health` reports `degraded` because of this backend.
pub async fn degraded(api: &Api, backend: &str) {
    degraded_at(api, backend, 1).await;
}

/// Like [`degraded`], but waits until `nodes` nodes report the outage. A node that has not noticed it yet would fail a
/// write with an unknown outcome.
pub async fn degraded_at(api: &Api, backend: &str, nodes: usize) {
    wait::until("health to be `degraded` by the backend", async || {
        let health = health(api).await;
        let see_it = |check: &Value| check["detail"].as_str().map_or(0, |detail| detail.matches("node ").count());
        let is_named = |check: &Value| check["name"] == backend && check["ok"] == false && see_it(check) >= nodes;
        let is_told = health["checks"].as_array().is_some_and(|checks| checks.iter().any(is_named));
        (health["status"] == "degraded" && is_told).then_some(())
    })
    .await;
}

/// Asserts that a write is rejected in time, with a 503 that names the backend.
pub async fn refused(api: &Api, backend: &str) {
    let start = Instant::now();
    let response = api.post("/api/cache/set", &json!({"key": "new", "value": 2, "backend": backend})).await;
    assert!(start.elapsed() < ANSWER_MAX, "{:?}", start.elapsed());
    assert_eq!(response.status, 503, "{}", response.text);
    assert!(response.text.contains(backend) && response.header("retry-after").is_some(), "{}", response.text);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_server_that_dies_is_named_and_all_goes_on_when_it_is_back() {
    let mut server = Server::redis().await;
    let cluster = start(2, server.settings.clone()).await;
    let api = cluster.api();
    set(&api, "redis", json!({"key": "k", "value": 1})).await;
    healthy(&api).await;
    server.kill();
    degraded(&api, "redis").await;
    refused(&api, "redis").await;
    let read = api.get("/api/cache/get/k?backend=redis").await;
    assert_eq!((read.status, read.text.contains("redis")), (503, true), "{}", read.text);
    set(&api, "memory", json!({"key": "k", "value": "memory goes on"})).await;
    server.restart().await;
    healthy(&api).await;
    assert_eq!(item(&api, "redis", "k").await, None, "the server came back empty, and nothing stands for what it lost");
    set(&api, "redis", json!({"key": "k", "value": 2})).await;
    assert_eq!(item(&api, "redis", "k").await.expect("it is there")["value"], 2);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_redis_that_hangs_holds_up_no_request_for_long_and_nothing_old_comes_back() {
    hangs(&Server::redis().await, "redis").await;
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn a_postgres_that_hangs_holds_up_no_request_for_long_and_nothing_old_comes_back() {
    hangs(&Server::postgres().await, "database").await;
}

async fn hangs(server: &Server, backend: &str) {
    let cluster = start(2, server.settings.clone()).await;
    let api = cluster.api();
    set(&api, backend, json!({"key": "k", "value": 1})).await;
    server.pause();
    let response = api.post("/api/cache/set", &json!({"key": "k", "value": 2, "backend": backend})).await;
    assert_eq!(response.status, 503, "{}", response.text);
    degraded(&api, backend).await;
    refused(&api, backend).await;
    set(&api, "memory", json!({"key": "k", "value": "memory goes on"})).await;
    server.resume();
    healthy(&api).await;
    let value = item(&api, backend, "k").await.expect("it was acknowledged")["value"].clone();
    assert!(value == 1 || value == 2, "{value}");
    for _ in 0..20 {
        let now = item(&api, backend, "k").await.expect("it stays")["value"].clone();
        assert_eq!(now, value, "no read goes back");
    }
    set(&api, backend, json!({"key": "k", "value": 3})).await;
    assert_eq!(item(&api, backend, "k").await.expect("it is there")["value"], 3);
}

#[tokio::test]
async fn a_server_that_is_away_at_the_start_keeps_nobody_from_starting() {
    let nobody = process::free_address();
    let database = DatabaseSettings::Server(format!("postgres://me:s3cret@{nobody}/cache"));
    let backends = Settings {
        memcached: vec![nobody.to_string()],
        database: Some(database),
        ..redis_at(&format!("redis://{nobody}"))
    };
    let nodes = Options { nodes: 1, backends, ..Default::default() };
    let cluster = Cluster::build(nodes);
    let api = cluster.api();
    wait::until("the router to serve", async || (api.get("/readyz").await.status == 200).then_some(())).await;
    for backend in ["redis", "memcached", "database"] {
        let is_noted = |note: &Value| note.as_str().is_some_and(|note| note.starts_with(backend));
        wait::until("a note of the outage", async || {
            health(&api).await["notes"].as_array()?.iter().any(is_noted).then_some(())
        })
        .await;
        refused(&api, backend).await;
    }
    set(&api, "memory", json!({"key": "k", "value": 1})).await;
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_server_without_memory_refuses_and_says_so() {
    let server = Server::redis().await;
    let cluster = start(1, server.settings.clone()).await;
    let api = cluster.api();
    set(&api, "redis", json!({"key": "k", "value": 1})).await;
    assert_eq!(server.ask("CONFIG SET maxmemory 1\r\n").as_deref(), Some("+OK\r\n"));
    let response = api.post("/api/cache/set", &json!({"key": "k", "value": 2, "backend": "redis"})).await;
    assert_eq!((response.status, &response.json()["outcome"]), (503, &json!("not_applied")), "{}", response.text);
    assert_eq!(item(&api, "redis", "k").await.expect("it stays")["value"], 1);
    server.ask("CONFIG SET maxmemory 0\r\n");
    set(&api, "redis", json!({"key": "k", "value": 3})).await;
    assert_eq!(item(&api, "redis", "k").await.expect("it is there")["value"], 3);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn only_administrators_see_why_a_backend_refuses_writes() {
    const KEY: &str = "the-admin-key-of-this-test";
    let server = Server::redis().await;
    let router = |router: &mut ringhold_router::Options| {
        let api_key = Some(Secret(KEY.into()));
        router.authentication = Some(Authentication { api_key, jwt_secret: None, jwt_audiences: Vec::new() });
    };
    let cluster =
        Cluster::start_with(Options { nodes: 1, backends: server.settings.clone(), router, ..Options::default() })
            .await;
    let api = cluster.api();
    set(&api.with_key(KEY), "redis", json!({"key": "k", "value": 1})).await;
    server.ask("CONFIG SET maxmemory 1\r\n");
    degraded(&api, "redis").await;
    for (caller, sees_reason) in [(api.clone(), false), (api.with_key("wrong"), false), (api.with_key(KEY), true)] {
        let report = caller.get("/health").await.text;
        assert!(report.contains("refuses writes") && report.contains("maxmemory") == sees_reason, "{report}");
    }
    let doctor =
        process::command(cluster.folder(), &["doctor", "--url", api.base(), "--api-key", KEY]).output().unwrap();
    assert!(!doctor.status.success() && String::from_utf8_lossy(&doctor.stdout).contains("maxmemory"), "{doctor:?}");
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn reading_an_outdated_row_removes_the_other_rows_that_have_returned() {
    let server = Server::redis().await;
    let cluster = start(1, server.settings.clone()).await;
    let api = cluster.api();
    for key in ["read", "deleted"] {
        set(&api, "redis", json!({"key": key, "value": "outdated"})).await;
        let copied = server.ask(&format!("COPY ringhold:default:{key} ringhold:default:{key} DB 1\r\n"));
        assert_eq!(copied.as_deref(), Some(":1\r\n"));
    }
    set(&api, "redis", json!({"key": "read", "value": "new"})).await;
    api.delete("/api/cache/delete/deleted?backend=redis").await.ok();
    server.ask("SWAPDB 0 1\r\n");
    assert_eq!(item(&api, "redis", "read").await, None);
    wait::until("the sweep", async || {
        (!server.ask("GET ringhold:default:deleted\r\n")?.contains("outdated")).then_some(())
    })
    .await;
}

/// ProxySQL applies `KILL <number>` to its own sessions, which it numbers differently, and always responds with OK.
#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn stalls_behind_a_mysql_proxy_cost_no_connections_and_kill_no_session_by_number() {
    let (server, listener) = (Server::mariadb().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let url = format!("mysql://ringhold:s3cret@{}/cache?ssl-mode=disabled", listener.local_addr().unwrap());
    let driver = Database::new(&DatabaseSettings::Server(url)).unwrap();
    let proxy = async {
        let mut relays = JoinSet::new();
        loop {
            tokio::select! {
                Ok((client, _)) = listener.accept() => {
                    relays.spawn(relay(client, TcpStream::connect(server.address).await.unwrap()));
                }
                Some(relayed) = relays.join_next() => relayed.unwrap(),
            }
        }
    };
    let stalls = async {
        // There are more stalls than the pool has connections.
        for _ in 0..10 {
            wait::until("a connection", async || timeout(ANSWER_MAX, driver.check()).await.ok()?.ok()).await;
            server.pause();
            assert!(timeout(Duration::from_millis(50), driver.check()).await.is_err());
            server.resume();
        }
    };
    tokio::select! {
        () = proxy => {}
        () = stalls => {}
    }
}

/// Passes a MySQL connection on, and panics at a statement that a proxy would apply to another client.
async fn relay(mut client: TcpStream, mut server: TcpStream) {
    let ((mut requests, mut to_client), (mut responses, mut to_server)) = (client.split(), server.split());
    let forward = async {
        let mut buffer = [0; 4_096];
        while let Ok(count @ 1..) = requests.read(&mut buffer).await {
            let text = String::from_utf8_lossy(&buffer[..count]);
            assert!(!(text.contains("KILL ") && text.ends_with(|last: char| last.is_ascii_digit())), "{text}");
            drop(to_server.write_all(&buffer[..count]).await);
        }
    };
    tokio::select! {
        () = forward => {}
        _ = tokio::io::copy(&mut responses, &mut to_client) => {}
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_read_counts_by_the_response_of_the_server_and_not_at_all_without_one() {
    let mut server = Server::redis().await;
    let cluster = start(1, server.settings.clone()).await;
    let api = cluster.api();
    for key in ["kept", "lost"] {
        set(&api, "redis", json!({"key": key, "value": 1})).await;
    }
    assert_eq!(server.ask("DEL ringhold:default:lost\r\n").as_deref(), Some(":1\r\n"));
    assert!(item(&api, "redis", "kept").await.is_some() && item(&api, "redis", "lost").await.is_none());
    server.kill();
    assert!(api.get("/api/cache/get/kept?backend=redis").await.status >= 503);
    let stats = api.get("/api/cache/stats?backend=redis").await.ok();
    assert_eq!([&stats["raw_stats"]["hits"], &stats["raw_stats"]["misses"]], [1, 1]);
}
