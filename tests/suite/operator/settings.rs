//! Settings that have no effect are named at the start and by `doctor`.

use std::{fs, path::Path};

use ringhold_harness::{client::Api, fleet::Fleet, process::Process, status::wait_healthy, wait};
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
async fn an_edited_env_file_is_reported_once_until_the_suggested_commands_are_run() {
    let folder = TempDir::new().expect("a temporary folder");
    let folder = folder.path();
    fs::write(folder.join(".env"), "CACHE_MAX_ITEMS=7\n").expect("written");
    let (mut first, url) = start_dev("first", folder, "2").await;
    wait_healthy(&Api::new(&url)).await;
    let second = run(folder, &url, &DEV);
    assert!(second.code == Some(1) && second.text.contains("--data") && !second.text.contains("FILE_"), "{second:?}");

    fs::write(folder.join(".env"), "CACHE_MAX_ITEMS=8\nCACHE_MAX_MEMORY=64mb\nCACHE_STRATEGY=LRU\n").expect("written");
    let before_restart = run(folder, &url, &["doctor"]);
    assert!(before_restart.text.contains("CACHE_MAX_ITEMS=8 has no effect"), "{before_restart:?}");
    assert!(first.terminate().success() && !first.logged().contains("has no effect"), "{}", first.logged());

    let (mut restarted, url) = start_dev("restarted", folder, "2").await;
    wait_healthy(&Api::new(&url)).await;
    wait_logged(&restarted, "this one has max_items=7").await;
    let doctor = run(folder, &url, &["doctor"]);
    let commands: Vec<_> = doctor.text.split('`').filter_map(|part| part.strip_prefix("ringhold config ")).collect();
    assert_eq!(
        (doctor.code, &commands[..]),
        (Some(1), &["set max_memory=67108864", "set max_items=8"][..]),
        "{doctor:?}"
    );
    for command in commands {
        let arguments: Vec<_> = ["config"].into_iter().chain(command.split(' ')).collect();
        assert_eq!(run(folder, &url, &arguments).code, Some(0), "{command}");
    }
    let doctor = run(folder, &url, &["doctor"]);
    assert!(!doctor.text.contains("has no effect"), "{doctor:?}");
    assert!(restarted.terminate().success());
    assert_eq!(restarted.logged().matches("has no effect").count(), 2, "{}", restarted.logged());

    let (smaller, _) = start_dev("smaller", folder, "1").await;
    wait_logged(&smaller, "Start it with --nodes 2").await;
}

#[tokio::test]
async fn a_setting_that_formed_the_cluster_needs_no_edit_after_config_set() {
    let folder = TempDir::new().expect("a temporary folder");
    let folder = folder.path();
    // The cluster stores no value that equals the built-in default, such as this strategy.
    fs::write(folder.join(".env"), "CACHE_MAX_ITEMS=7\nCACHE_STRATEGY=lru\n").expect("written");
    let (_dev, url) = start_dev("dev", folder, "1").await;
    wait_healthy(&Api::new(&url)).await;
    for change in ["max_items=8", "strategy=lfu", "max_items=9"] {
        assert_eq!(run(folder, &url, &["config", "set", change]).code, Some(0), "{change}");
    }
    let doctor = run(folder, &url, &["doctor"]);
    assert!(doctor.text.contains("settings in .env") && !doctor.text.contains("has no effect"), "{doctor:?}");

    fs::write(folder.join(".env"), "CACHE_MAX_ITEMS=10\n").expect("written");
    let doctor = run(folder, &url, &["doctor"]);
    assert!(doctor.text.contains("CACHE_MAX_ITEMS=10 has no effect"), "{doctor:?}");
    assert!(doctor.text.contains("restart one node at a time"), "{doctor:?}");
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
    let mut fleet = fleet.with_flags(&["--ranges", "128", "--cache-default-ttl", "10m", "--weight", "50"]);
    fleet.start_nodes(&[0]);
    let expected = ["RINGHOLD_RANGES=128", "default_ttl=600", "`ringhold cluster weight 1 default`", &foreign];
    for text in expected {
        wait_logged(fleet.process(0), text).await;
    }
    wait::until("doctor to name each setting", async || {
        let doctor = run(fleet.folder(), &url, &["doctor"]);
        expected.iter().all(|text| doctor.text.contains(text)).then_some(())
    })
    .await;
}
