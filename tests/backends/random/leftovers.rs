//! Looks for usage and rows that outlive their items. Stores are read directly, because drivers hide expired rows.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use reqwest::Method;
use ringhold_harness::{resp::Client, wait};
use serde_json::json;

use super::{nodes::administer, run::Run};

/// Prints the tenants' rows in the SQLite files that its arguments name.
const LIST_ROWS: &str = r#"import sqlite3, sys
for path in sys.argv[1:]:
    db = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=30)
    if db.execute("SELECT 1 FROM sqlite_master WHERE name = 'ringhold_items'").fetchone():
        for row in db.execute("SELECT namespace, item_key FROM ringhold_items WHERE namespace LIKE 'db%'"):
            print(path, *row)
"#;
/// The offset of the namespace in a row of the `file` backend.
const FILE_HEADER_BYTES: usize = 36;
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

pub async fn assert_none_after_sweep(run: &Run) {
    let fields = json!({"cleanup_interval": SWEEP_INTERVAL.as_secs()});
    administer(&run.nodes.fleet.api(), Method::PATCH, "/api/cache/config", &fields).await;
    let begin = Instant::now();
    loop {
        let left = [usage(run).await, rows(run).await].concat();
        if left.is_empty() {
            return;
        }
        assert!(begin.elapsed() < wait::TIMEOUT, "all items are deleted, but this is left: {left:#?}");
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

async fn usage(run: &Run) -> Vec<String> {
    let mut left = Vec::new();
    for node in &run.nodes.members {
        let metrics = run.nodes.fleet.get_from_node(*node, "/metrics").await.expect("the node runs").text;
        for gauge in ["ringhold_node_records ", "ringhold_node_records_size_bytes "] {
            let value = metrics.lines().find_map(|line| line.strip_prefix(gauge)).expect("every node has the gauge");
            left.extend((value != "0").then(|| format!("node {node}: {gauge}{value}")));
        }
    }
    for tenant in &run.tenants {
        let stats = tenant.api.get(&format!("/api/cache/stats?backend={}", tenant.profile.backend)).await.json();
        for field in ["total_items", "total_memory_usage", "copy_items", "copy_memory_usage"] {
            let value = &stats["statistics"][field];
            left.extend((*value != 0).then(|| format!("{}: {field} {value}", tenant.name)));
        }
    }
    left
}

async fn rows(run: &Run) -> Vec<String> {
    let folders = || run.nodes.members.iter().map(|node| &run.nodes.fleet.members[*node].data);
    let databases = folders().flat_map(|data| [data.join("cache.db"), data.join("journal.db")]);
    let listed = Command::new("python3").args(["-c", LIST_ROWS]).args(databases.filter(|path| path.exists())).output();
    let listed = listed.expect("python3 is installed");
    assert!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr));
    let mut left: Vec<_> = String::from_utf8_lossy(&listed.stdout).lines().map(str::to_owned).collect();

    for file in folders().flat_map(|data| entries(&data.join("cache"))).flat_map(|folder| entries(&folder)) {
        // The sweep may have removed the file since it was listed.
        let bytes = fs::read(&file).unwrap_or_default();
        if let Some(row) = bytes.get(FILE_HEADER_BYTES..).filter(|row| row.starts_with(b"db")) {
            left.push(format!("{} {}", file.display(), row[..row.len().min(16)].escape_ascii()));
        }
    }

    let keys = Client::connect(run.nodes.redis.address).await.call("KEYS ringhold:db*").await;
    left.extend((keys != "[]").then(|| format!("Redis: {keys}")));
    left
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
