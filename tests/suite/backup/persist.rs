//! `ringhold --persist` keeps items from a clean stop to the next start, and never brings back older ones.

use std::fs;

use serde_json::json;

use super::{Shell, assert_says};
use crate::harness::{client::Api, process::Process, wait};

/// A small cluster with authentication on.
const DEV: &str = "--nodes 1 --ranges 16 --port 0 --node-port 0 --redis-port off --data data --cache-auth-enabled";
const KEY: &str = "the-bootstrap-key-of-this-test";

async fn start(shell: &Shell, flags: &str) -> (Process, Api) {
    let process = shell.start("http://127.0.0.1:1", &format!("{flags} {DEV}"));
    let url = wait::until("the banner", async || {
        let printed = process.printed();
        let url = printed.lines().find_map(|line| line.trim().strip_prefix("API "))?;
        printed.contains("Ctrl-C").then(|| url.trim().replace("localhost", "127.0.0.1"))
    });
    let api = Api::new(url.await).with_key(KEY);
    wait::until("a listing", async || (api.get("/api/cache/keys").await.json()["complete"] == true).then_some(()))
        .await;
    (process, api)
}

#[tokio::test]
async fn items_survive_a_clean_stop_and_every_start_consumes_the_snapshot() {
    let shell = Shell { api_key: KEY.into(), ..Shell::new() };
    let snapshot = shell.path("data/snapshot.backup");
    let (mut dev, api) = start(&shell, "--persist").await;
    api.post("/api/cache/set", &json!({"key": "k", "value": "first", "ttl": 900})).await.ok();
    api.in_namespace("db1").set("k", json!(1)).await;
    assert!(dev.terminate().success());
    assert_says(&dev.logged(), &["Saved 2 items"]);
    let saved = fs::read(&snapshot).unwrap();

    let (mut dev, api) = start(&shell, "dev --persist").await;
    let item = api.get("/api/cache/get/k").await.ok()["cache_item"].clone();
    assert!(item["value"] == "first" && item["ttl"].as_u64().is_some_and(|ttl| ttl <= 900), "{item}");
    assert_eq!(api.in_namespace("db1").value("k").await, Some(json!(1)));
    dev.kill();
    assert!(!snapshot.exists(), "after a crash, the next start would load outdated items");

    fs::write(&snapshot, &saved[..saved.len() - 1]).unwrap();
    let (mut dev, api) = start(&shell, "--persist").await;
    assert_says(&dev.logged(), &["cut short", "set aside"]);
    assert_eq!(api.value("k").await, None);
    api.set("k", json!("second")).await;
    assert!(dev.terminate().success());

    let (mut dev, api) = start(&shell, "").await;
    assert_eq!(api.value("k").await, None);
    let said = dev.logged();
    assert_says(&said, &["--persist is not given"]);
    let advice = said.lines().find_map(|line| line.split_once("yourself: ringhold ")).expect("a command").1;
    shell.run(&api, advice, 0).await;
    assert_eq!(api.value("k").await, Some(json!("second")));
    assert!(dev.terminate().success() && !snapshot.exists());
}

#[tokio::test]
async fn a_backend_that_is_down_costs_no_items_in_memory() {
    let shell = Shell { api_key: KEY.into(), ..Shell::new() };
    // It holds the port and does not listen, so connections are refused.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let flags = format!("--persist --redis-url redis://{}", socket.local_addr().unwrap());
    let (mut dev, api) = start(&shell, &flags).await;
    api.set("k", json!(1)).await;
    assert!(dev.terminate().success());

    // Only a cluster that starts again must read the backend before it can list its items.
    let (mut dev, api) = start(&shell, &flags).await;
    assert_eq!(api.value("k").await, Some(json!(1)), "{}", dev.logged());
    assert!(dev.terminate().success());
    assert_says(&dev.logged(), &["backend redis does not respond", "Saved 1 item "]);
}
