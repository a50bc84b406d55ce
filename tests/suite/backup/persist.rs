//! `ringhold --persist` keeps items from a clean stop to the next start, and never brings back older ones.

use std::{fs, net::TcpStream, path::Path};

use ringhold_harness::{
    client::Api,
    process::{Process, binary, free_address},
    server::Server,
    wait,
};
use rustix::process::Signal;
use serde_json::json;

use super::{Shell, assert_says, finish};

/// The flags for a small cluster with authentication on.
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
    until_serving(&api).await;
    (process, api)
}

async fn until_serving(api: &Api) {
    wait::until("a listing", async || (api.get("/api/cache/keys").await.json()["complete"] == true).then_some(()))
        .await;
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
    let first_set_aside = fs::read(shell.path("data/snapshot.backup.set-aside")).unwrap();
    assert!(first_set_aside == saved[..saved.len() - 1], "a later snapshot has replaced it");
    let advice = said.lines().find_map(|line| line.split_once("yourself: ringhold ")).expect("a command").1;
    shell.run(&api, advice, 0).await;
    assert_eq!(api.value("k").await, Some(json!("second")));
    assert!(dev.terminate().success() && !snapshot.exists());
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_backend_that_is_down_costs_no_items_in_memory() {
    let shell = Shell { api_key: KEY.into(), ..Shell::new() };
    let mut server = Server::redis().await;
    let flags = format!("--persist --redis-url redis://{}", server.address);
    let (mut dev, api) = start(&shell, &flags).await;
    // A backend that was never used would not be asked at all.
    api.post("/api/cache/set", &json!({"key": "used", "value": 1, "backend": "redis"})).await.ok();
    api.delete("/api/cache/delete/used?backend=redis").await.ok();
    server.kill();
    api.set("k", json!(1)).await;
    assert!(dev.terminate().success());

    // Restart and stop again, because only a restarted cluster must read the backend before it can list its items.
    let (mut dev, api) = start(&shell, &flags).await;
    assert_eq!(api.value("k").await, Some(json!(1)), "{}", dev.logged());
    assert!(dev.terminate().success());
    assert_says(&dev.logged(), &["backend redis does not respond", "Saved 1 item "]);
}

#[tokio::test]
async fn a_wrong_or_missing_encryption_key_stops_the_start_and_keeps_the_snapshot() {
    let shell = Shell { api_key: KEY.into(), ..Shell::new() };
    let with_key = |byte: &str| {
        let file = format!("{byte}.env");
        fs::write(
            shell.path(&file),
            format!("CACHE_ENCRYPTION_ENABLED=true\nCACHE_ENCRYPTION_KEY={}\n", byte.repeat(32)),
        )
        .unwrap();
        format!("dev --persist --env-file {file}")
    };
    let (mut dev, api) = start(&shell, &with_key("41")).await;
    api.set("k", json!(1)).await;
    assert!(dev.terminate().success());
    for flags in [with_key("42"), "--persist".to_owned()] {
        let said = finish(shell.start("http://127.0.0.1:1", &format!("{flags} {DEV}")), 1).await;
        assert_says(&said, &["CACHE_ENCRYPTION_KEY", "The snapshot stays"]);
    }
    let (_dev, api) = start(&shell, &with_key("41")).await;
    assert_eq!(api.value("k").await, Some(json!(1)));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn a_snapshot_with_items_of_a_missing_backend_is_set_aside() {
    let shell = Shell { api_key: KEY.into(), ..Shell::new() };
    let redis = Server::start_redis("").await;
    let (mut dev, api) = start(&shell, &format!("--persist --redis-url redis://{}", redis.address)).await;
    api.set("k", json!(1)).await;
    api.post("/api/cache/set", &json!({"key": "stored", "value": 2, "backend": "redis"})).await.ok();
    assert!(dev.terminate().success());
    let (dev, api) = start(&shell, "--persist").await;
    assert_eq!(api.value("k").await, Some(json!(1)));
    assert!(shell.path("data/snapshot.backup.set-aside").exists(), "{}", dev.logged());
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full and GNU env")]
async fn the_items_are_saved_when_the_terminal_closes() {
    let (shell, address) = (Shell { api_key: KEY.into(), ..Shell::new() }, free_address());
    let line = format!("--persist {}", DEV.replace("--port 0", &format!("--port {}", address.port())));
    // Every write to /dev/full fails, as every write to a closed terminal does.
    let script = format!("exec env --default-signal=HUP \"$0\" {line} >/dev/full 2>&1");
    let mut dev = Process::start_of(
        Path::new("/bin/sh"),
        "dev",
        shell.folder.path(),
        &["-c", &script, binary()],
        &[("CACHE_API_KEY", KEY)],
    );
    wait::until("the port", async || TcpStream::connect(address).ok()).await;
    let api = Api::new(format!("http://{address}")).with_key(KEY);
    until_serving(&api).await;
    api.set("k", json!(1)).await;
    // Simulate the end of a login session, which sends SIGHUP and SIGTERM, after which the shell sends SIGHUP again.
    // The repeated signals must not abort the graceful shutdown.
    for signal in [Signal::HUP, Signal::TERM, Signal::HUP] {
        dev.signal(signal);
    }
    assert_eq!(dev.wait().code(), Some(0));
    let (_dev, api) = start(&shell, "--persist").await;
    assert_eq!(api.value("k").await, Some(json!(1)));
}
