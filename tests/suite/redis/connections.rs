//! The commands that clients send when they connect, and connections from programs that are not Redis clients.

use std::time::{Duration, Instant};

use ::redis::cmd;
use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::Client,
};
use ringhold_router::ClientTimeouts;

use super::connection;
use crate::{
    raw::{Raw, exchange},
    shared,
};

#[tokio::test]
async fn both_doors_lead_to_the_same_items() {
    let (mut redis, api) = (connection(1).await, shared::calm().api().in_namespace("db1"));
    cmd("SET").arg("doors:redis").arg("text").exec_async(&mut redis).await.unwrap();
    assert_eq!(api.value("doors:redis").await, Some("text".into()));
    for (stored, read) in [
        (serde_json::json!("a \"text\""), "a \"text\""),
        (serde_json::json!(42), "42"),
        (serde_json::json!({"a": [1]}), r#"{"a":[1]}"#),
    ] {
        api.set("doors:rest", stored).await;
        let value: String = cmd("GET").arg("doors:rest").query_async(&mut redis).await.unwrap();
        assert_eq!(value, read);
    }
    let deleted: i64 =
        cmd("DEL").arg("doors:redis").arg("doors:rest").arg("nobody").query_async(&mut redis).await.unwrap();
    assert_eq!(deleted, 2);
    assert_eq!(api.value("doors:redis").await, None);
}

#[tokio::test]
async fn a_greeting_holds_for_the_next_command_of_the_same_pipeline() {
    let mut raw = Raw::connect(shared::calm().redis_addresses()[0]).await;
    raw.send(
        "GET nobody\r\nHELLO 3 SETNAME me\r\nGET nobody\r\nCLIENT GETNAME\r\nHELLO 2\r\nGET nobody\r\nPING end\r\n",
    )
    .await;
    let said = raw.until(|text| text.ends_with("$3\r\nend\r\n")).await;
    let places = ["$-1\r\n%7\r\n", "$5\r\nproto\r\n:3\r\n", "\r\n_\r\n$2\r\nme\r\n*14\r\n", "$-1\r\n$3\r\nend"];
    let found: Vec<_> = places.iter().map(|part| said.find(part)).collect();
    assert!(found.iter().all(Option::is_some) && found.is_sorted(), "{said}");
}

#[tokio::test]
async fn the_figures_are_those_of_the_cluster() {
    let mut redis = connection(2).await;
    for n in 0..50 {
        cmd("SET").arg(format!("figures:{n}")).arg(n).exec_async(&mut redis).await.unwrap();
    }
    let size: u64 = cmd("DBSIZE").query_async(&mut redis).await.unwrap();
    assert_eq!(size, 50);
    let info: String = cmd("INFO").query_async(&mut redis).await.unwrap();
    for line in ["redis_version:7.4", "redis_mode:standalone", "loading:0", "role:master", "db2:keys=50,"] {
        assert!(info.contains(line), "{line} is missing from\n{info}");
    }
    let setting: Vec<String> = cmd("CONFIG").arg("GET").arg("databases").query_async(&mut redis).await.unwrap();
    assert_eq!(setting, ["databases", "16"]);
}

#[tokio::test]
async fn a_browser_that_was_led_here_is_cut_off() {
    let address = shared::calm().redis_addresses()[0];
    for request in ["POST / HTTP/1.1\r\nSET stolen 1\r\n", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\nSET stolen 1\r\n"]
    {
        let said = exchange(address, request).await;
        assert!(!said.contains("+OK"), "{said}");
    }
}

#[tokio::test]
async fn who_announces_much_and_sends_little_is_closed() {
    let router = |router: &mut ringhold_router::Options| {
        router.patience = ClientTimeouts { head: Duration::from_millis(500), ..ClientTimeouts::default() };
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let (mut raw, start) = (Raw::connect(cluster.redis_addresses()[0]).await, Instant::now());
    raw.send("*2000000\r\n$900000\r\n").await;
    while start.elapsed() < Duration::from_secs(20) && raw.try_send("x").await {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_router_sends_tcp_keepalives() {
    let address = shared::calm().redis_addresses()[0];
    let mut client = Client::connect(address).await;
    client.call("PING").await;
    let ends = [address.port(), client.port()].map(|port| format!(":{port:04X}"));
    ringhold_harness::wait::until("the keepalive timer on the router's socket", async || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").expect("Linux lists its sockets");
        let mut rows = sockets.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
        let row = rows.find(|row| row[1].ends_with(&ends[0]) && row[2].ends_with(&ends[1]))?;
        row[5].starts_with("02").then_some(())
    })
    .await;
}
