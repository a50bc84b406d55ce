//! Changed settings take effect at a restart, and those that have no effect are named at the start and by `doctor`.

use std::{fs, path::Path};

use ringhold_harness::{client::Api, fleet::Fleet, process::Process, status::wait_healthy, wait};
use serde_json::json;
use tempfile::TempDir;

use super::run;

const DEV: [&str; 7] = ["dev", "--port", "0", "--node-port", "0", "--redis-port", "off"];

/// Starts `ringhold dev`, and returns it with its URL once it has printed its banner.
async fn start_dev(name: &str, folder: &Path, nodes: &str) -> (Process, String) {
    let process = Process::start(name, folder, &[&DEV[..], &["--nodes", nodes]].concat());
    let url = wait::until("the banner", async || {
        let printed = process.printed();
        let url = printed.lines().find_map(|line| line.trim().strip_prefix("API "))?;
        printed.contains("Ctrl-C").then(|| url.trim().replace("localhost", "127.0.0.1"))
    });
    let url = url.await;
    (process, url)
}

async fn wait_logged(process: &Process, text: &str) {
    wait::until(text, async || process.logged().contains(text).then_some(())).await;
}

#[tokio::test]
async fn an_edited_env_file_takes_effect_at_the_next_start_unless_the_api_has_set_the_field() {
    let folder = TempDir::new().expect("a temporary folder");
    let folder = folder.path();
    fs::write(folder.join(".env"), "CACHE_MAX_ITEMS=7\nCACHE_DEFAULT_TTL=70\nRINGHOLD_DEV_PERSIST=true\n")
        .expect("written");
    let (mut first, url) = start_dev("first", folder, "2").await;
    wait_healthy(&Api::new(&url)).await;
    let second = run(folder, &url, &DEV);
    assert!(second.code == Some(1) && second.text.contains("--data") && !second.text.contains("FILE_"), "{second:?}");
    assert_eq!(run(folder, &url, &["config", "set", "default_ttl=71"]).code, Some(0));
    let doctor = run(folder, &url, &["doctor"]);
    assert!(doctor.text.contains("settings in .env") && !doctor.text.contains("has no effect"), "{doctor:?}");
    assert!(first.terminate().success() && !first.logged().contains("has no effect"), "{}", first.logged());

    let key = "07".repeat(32);
    let edited = "CACHE_MAX_ITEMS=8\nCACHE_DEFAULT_TTL=80\nCACHE_STRATEGY=LFU\nCACHE_ENCRYPTION_ENABLED=true\nRINGHOLD_DEV_PERSIST=true";
    fs::write(folder.join(".env"), format!("{edited}\nCACHE_ENCRYPTION_KEY={key}\n")).expect("written");
    let (mut restarted, url) = start_dev("restarted", folder, "2").await;
    for (backend, strategy) in [("memory", "lfu"), ("file", "lru")] {
        let config = Api::new(&url).get(&format!("/api/cache/config?backend={backend}")).await.ok()["config"].take();
        let fields = ["max_items", "default_ttl", "strategy", "encryption_enabled"].map(|name| &config[name]);
        assert_eq!(json!(fields), json!([8, 71, strategy, true]), "{backend}");
    }
    wait_healthy(&Api::new(&url)).await;
    wait_logged(&restarted, "because the field was set through the API").await;
    let doctor = run(folder, &url, &["doctor"]);
    let commands: Vec<_> = doctor.text.split('`').filter_map(|part| part.strip_prefix("ringhold config ")).collect();
    assert_eq!((doctor.code, &commands[..]), (Some(1), &["set default_ttl=80s"][..]), "{doctor:?}");
    assert_eq!(run(folder, &url, &["config", "set", "default_ttl=80s"]).code, Some(0));
    let doctor = run(folder, &url, &["doctor"]);
    assert!(!doctor.text.contains("has no effect"), "{doctor:?}");
    assert!(restarted.terminate().success());
    assert_eq!(restarted.logged().matches("has no effect").count(), 1, "{}", restarted.logged());

    let smaller = Process::start("smaller", folder, &[&DEV[..], &["--nodes", "1"]].concat());
    wait_logged(&smaller, "Start it with --nodes 2").await;
}

#[tokio::test]
async fn health_says_that_encryption_waits_until_the_last_node_has_the_key() {
    let mut fleet = Fleet::prepare(2).with_flags(&["--ranges", "64"]);
    fleet.start_nodes(&[0, 1]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    let (api, file) = (fleet.api(), fleet.folder().join("encrypting.env"));
    fs::write(&file, format!("CACHE_ENCRYPTION_ENABLED=true\nCACHE_ENCRYPTION_KEY={}\n", "07".repeat(32)))
        .expect("written");
    let mut fleet = fleet.with_flags(&["--ranges", "64", "--env-file", &file.to_string_lossy()]);
    for (node, is_encrypting) in [(0, false), (1, true)] {
        assert!(fleet.terminate(node).success());
        fleet.start_nodes(&[node]);
        fleet.wait_healthy().await;
        assert_eq!(api.get("/api/cache/config").await.ok()["config"]["encryption_enabled"], is_encrypting);
        let health = api.get("/health").await.text;
        assert_eq!(health.contains("CACHE_ENCRYPTION_ENABLED=true is not in force yet"), !is_encrypting, "{health}");
    }
}

#[tokio::test]
async fn a_node_reports_the_settings_that_its_cluster_overrides() {
    let mut fleet = Fleet::prepare(1).with_flags(&["--ranges", "64"]);
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    let url = fleet.routers()[0].url.clone();
    assert_eq!(run(fleet.folder(), &url, &["cluster", "weight", "1", "300"]).code, Some(0));
    assert!(fleet.terminate(0).success());

    let mut other_cluster = Fleet::prepare(1).with_flags(&["--ranges", "64"]);
    other_cluster.start_nodes(&[0]);
    let foreign = other_cluster.members[0].rpc.to_string();
    fleet.members[0].formation = ["--join".into(), foreign.clone()];
    let mut fleet = fleet.with_flags(&["--ranges", "128", "--cache-backend", "file", "--weight", "50"]);
    fleet.start_nodes(&[0]);
    let expected = ["RINGHOLD_RANGES=128", "default_backend=file", "`ringhold cluster weight 1 default`", &foreign];
    for text in expected {
        wait_logged(fleet.process(0), text).await;
    }
    wait::until("doctor to name each setting", async || {
        let doctor = run(fleet.folder(), &url, &["doctor"]);
        expected.iter().all(|text| doctor.text.contains(text)).then_some(())
    })
    .await;
}
