//! Items that still need a removed encryption key are counted, and backups and exports name and skip them.

use std::{
    fs,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
};
use serde_json::{Value, json};

use super::{Shell, assert_filled, assert_says, encryption::give, fill, one_node};

const OLD: (&str, &str) = ("2026", "41");
const NEW: (&str, &str) = ("2027", "42");
/// More items than one page of a scan holds.
const READABLE: usize = 2_100;
const NAMED: &[&str] = &["omits 2 items", "\"total_items\"", "\"mixed\"", "CACHE_ENCRYPTION_KEY"];

/// The stage of the rotation, which selects the encryption keys that a node starts with.
static ROUND: AtomicUsize = AtomicUsize::new(0);

fn give_keys(node: &mut ringhold_node::Options) {
    give(node, [&[OLD, NEW][..], &[NEW, OLD], &[NEW]][ROUND.load(SeqCst)]);
}

async fn next_round(cluster: &mut Cluster) {
    ROUND.fetch_add(1, SeqCst);
    for number in 0..3 {
        cluster.settled().await;
        cluster.nodes[number].stopping().await;
        cluster.restart(number);
        cluster.wait_healthy().await;
    }
    cluster.settled().await;
}

/// Returns the number of items whose encryption key is current, old and missing.
async fn counts(shell: &Shell, api: &Api) -> [u64; 3] {
    let report: Value = serde_json::from_str(&shell.run(api, "encryption-keys -o json", 0).await).expect("JSON");
    let rows = report["encryption_keys"].as_array().expect("a list");
    ["current", "old", "missing"]
        .map(|state| rows.iter().filter(|row| row["state"] == state).filter_map(|row| row["items"].as_u64()).sum())
}

#[tokio::test]
async fn items_of_a_removed_encryption_key_are_counted_named_and_skipped() {
    let mut cluster = Cluster::start_with(Options { node: give_keys, ..Options::for_faults() }).await;
    let (api, shell) = (cluster.api(), Shell::new());
    api.patch("/api/cache/config", &json!({"encryption_enabled": true})).await.ok();
    // This key is also the name of a member in an export's closing line.
    api.set("total_items", json!(1)).await;
    api.in_namespace("shop").set("alone", json!(1)).await;
    let field = |name| json!({"type": "hash", "changes": [{"op": "set", "field": name, "value": "1"}]});
    api.post("/api/cache/members/mixed", &field("old")).await.ok();
    next_round(&mut cluster).await;
    api.post("/api/cache/members/mixed", &field("new")).await.ok();
    fill(&api, READABLE).await;
    assert_eq!(counts(&shell, &api).await, [READABLE as u64 + 1, 3, 0]);
    assert_says(&shell.run(&api, "encryption-keys", 0).await, &["2026", "3 of 2103 items"]);
    fs::create_dir(shell.path("kept")).unwrap();
    let commands = ["backup all", "export lines", "export document --format json"];
    for line in commands.iter().chain(&["backup kept", "export kept"]) {
        shell.run(&api, line, 0).await;
    }

    next_round(&mut cluster).await;

    assert_eq!(counts(&shell, &api).await, [READABLE as u64 + 1, 0, 3]);
    assert_says(
        &shell.run(&api, "encryption-keys --list", 0).await,
        &["shop memory alone\n", "default memory mixed\n"],
    );
    let export = api.get("/api/cache/export").await.ok();
    assert_eq!(
        json!([export["complete"], export["total_items"], export["omitted"]["count"]]),
        json!([false, READABLE, 2])
    );
    for line in commands {
        assert_says(&shell.run(&api, line, 1).await, NAMED);
    }
    assert!(fs::read(shell.path("all")).unwrap().starts_with(b"ringhold backup 2\n"));
    assert!(fs::read(shell.path("all.complete")).unwrap().starts_with(b"ringhold backup 1\n"));
    assert!(shell.path("lines.complete").exists() && shell.path("document.complete").exists());
    shell.run(&api, "export nothing -n shop", 1).await;
    check_retention(&shell, &api).await;
    check_loading(&shell).await;
}

async fn check_retention(shell: &Shell, api: &Api) {
    for (command, extension) in [("backup", "backup"), ("export", "ndjson")] {
        for (run, expected) in [(1, "no newer file is complete"), (2, "no newer file is complete"), (2, "already")] {
            assert_says(&shell.run(api, &format!("{command} kept --keep 1 --run-id {run}"), 1).await, &[expected]);
        }
        let files = fs::read_dir(shell.path("kept")).expect("a folder").flatten();
        assert_eq!(files.filter(|file| file.path().extension() == Some(extension.as_ref())).count(), 2);
    }
}

async fn check_loading(shell: &Shell) {
    let target = Cluster::start_with(Options { node: give_keys, ..one_node() }).await;
    let api = target.api();
    for line in ["restore all --dry-run", "restore all", "import lines -n lines", "import document -n document"] {
        assert_says(&shell.run(&api, line, 0).await, NAMED);
    }
    for namespace in ["default", "lines", "document"] {
        assert_filled(&api.in_namespace(namespace), READABLE).await;
    }
    for line in ["import nothing", "restore all --dry-run --on-conflict skip"] {
        assert_says(&shell.run(&api, line, 0).await, &["omits 1 item", "\"alone\""]);
    }
}
