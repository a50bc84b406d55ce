//! Tests that values and keys do not reach the machine's other users, through files or through the access log.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use ringhold_harness::{fleet::Fleet, process, resp::Client, wait};
use serde_json::{Value, json};

use crate::warm_restart::{resume, start};

const VALUE: &str = "a value that is nobody else's business";
const ID: &str = "9c1e5b7a30d2";

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it exists").permissions().mode() & 0o7777
}

/// Returns a file, or a folder with everything in it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.flat_map(|entry| tree(&entry.path())).chain([path.to_owned()]).collect()
}

fn set_modes(top: &Path, folder_mode: u32, file_mode: u32) {
    for path in tree(top) {
        let mode = if path.is_dir() { folder_mode } else { file_mode };
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
    }
}

/// Returns the files with the value in `top`, and whether users with the permissions in `class` can reach and read each.
fn readable(top: &Path, class: u32) -> Vec<(PathBuf, bool)> {
    let has_value = |path: &PathBuf| fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(VALUE));
    let is_open =
        |path: &Path| path.ancestors().filter(|part| part.starts_with(top)).all(|part| mode(part) & class != 0);
    tree(top).into_iter().filter(has_value).map(|path| (path.clone(), is_open(&path))).collect()
}

fn assert_private(top: &Path, class: u32) {
    let files = readable(top, class);
    assert!(files.len() >= 2 && files.iter().all(|(_, is_open)| !is_open), "{files:?}");
}

async fn store(fleet: &Fleet) {
    for backend in ["memory", "file", "database"] {
        fleet.api().post("/api/cache/set", &json!({"key": "k", "value": VALUE, "backend": backend})).await.ok();
    }
}

#[tokio::test]
async fn new_and_existing_files_outside_the_data_folder_are_private() {
    let outside = tempfile::tempdir().unwrap();
    let (top, files) = (outside.path(), outside.path().display().to_string());
    fs::write(top.join("foreign"), "").unwrap();
    set_modes(top, 0o755, 0o644);
    let database = format!("sqlite:///{files}/cache.db");
    let mut fleet = start(1, &[("FILE_CACHE_PATH", &files), ("DATABASE_URL", &database)]).await;
    store(&fleet).await;
    assert_private(top, 0o077);

    // A crash leaves SQLite's side files behind.
    fleet.kill(&[0]);
    set_modes(top, 0o755, 0o644);
    set_modes(&fleet.members[0].data, 0o755, 0o644);
    resume(&mut fleet, &[0]).await;
    assert_private(top, 0o077);
    assert_eq!([mode(&fleet.members[0].data), mode(top), mode(&top.join("foreign"))], [0o700, 0o755, 0o644]);

    let url = format!("http://{}", fleet.routers()[0].address());
    assert!(process::command(top, &["--url", &url, "export", "items.json"]).status().unwrap().success());
    assert_eq!(mode(&top.join("items.json")), 0o600);
}

#[tokio::test]
async fn a_volume_that_is_shared_through_a_group_stays_open_to_that_group_only() {
    let mut fleet = start(1, &[]).await;
    store(&fleet).await;
    fleet.terminate(0);
    let data = fleet.members[0].data.clone();
    // These are the modes that the kubelet leaves for `fsGroup`.
    set_modes(&data, 0o2775, 0o664);
    resume(&mut fleet, &[0]).await;
    assert_private(&data, 0o007);
    assert_eq!([mode(&data), mode(&data.join("cache.db"))], [0o2770, 0o660]);
    assert_eq!(fleet.api().get("/api/cache/get/k?backend=file").await.ok()["cache_item"]["value"], VALUE);
}

/// Uses a session through a new router, and returns the lines of its access log that name a key or a pattern.
async fn logged(fleet: &mut Fleet, whole_keys: &str) -> Vec<Value> {
    let settings = [
        ("RINGHOLD_REDIS_PORT", "0"),
        ("CACHE_ACCESS_LOG_ENABLED", "true"),
        ("CACHE_ACCESS_LOG_WHOLE_KEYS", whole_keys),
    ];
    let number = fleet.add_router(&[], &settings).await;
    let (api, router) = (fleet.api_of(number), &fleet.routers()[number]);
    for path in ["get/session:", "why/session%3A", "raw/default/session:", "no-route/session:"] {
        api.get(&format!("/api/cache/{path}{ID}")).await;
    }
    Client::connect(router.redis()).await.call(&format!("GET session:{ID}")).await;
    api.post("/api/cache/invalidate", &json!({"pattern": format!("session:{ID}*")})).await.ok();
    wait::until("the lines of the access log", async || {
        let printed = router.process.printed();
        let lines = printed.lines().filter(|line| line.contains("session"));
        Some(lines.filter_map(|line| serde_json::from_str(line).ok()).collect::<Vec<_>>()).filter(|all| all.len() == 6)
    })
    .await
}

#[tokio::test]
async fn the_access_log_has_a_key_up_to_its_last_colon_and_the_hash_that_why_prints() {
    let mut fleet = start(1, &[]).await;
    let url = format!("http://{}", fleet.routers()[0].address());
    let why = process::command(fleet.folder(), &["--url", &url, "why", &format!("session:{ID}")]).output().unwrap();
    let why = String::from_utf8_lossy(&why.stdout);
    for line in logged(&mut fleet, "").await {
        assert!(!line.to_string().contains(ID), "{line}");
        assert!(line["pattern"].is_string() || why.contains(line["key_hash"].as_str().unwrap()), "{line}: {why}");
    }
    for line in logged(&mut fleet, "true").await {
        assert!(line.to_string().contains(ID), "{line}");
    }
}
