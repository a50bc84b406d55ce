//! Checks what a backend stores when values are compressed and encrypted.

use std::{fs, path::Path};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    server::Server,
};
use ringhold_node::{
    backend::{DatabaseSettings, Driver, Format, Put, Row, Settings, database::Database},
    seal::Keys,
};
use serde_json::json;

use crate::{
    cluster::{item, set},
    conformance::key,
};

const CANARY: &str = "canary-in-a-mine";

pub async fn start(nodes: usize, backends: Settings) -> Cluster {
    let node = |node: &mut ringhold_node::Options| {
        node.sealing.keys = Keys::parse(&"07".repeat(32)).expect("a key");
        node.row_format = Format::Msgpack;
    };
    Cluster::start_with(Options { nodes, backends, node, ..Options::for_faults() }).await
}

pub async fn encrypt(api: &Api, backend: &str, is_on: bool) {
    let change = json!({"encryption_enabled": is_on, "compression_enabled": is_on});
    api.patch(&format!("/api/cache/config?backend={backend}"), &change).await.ok();
}

async fn scanned_and_encrypted(api: &Api, backend: &str) -> (u64, u64) {
    let pages = api.encryption_key_pages(backend).await;
    let sum = |field| pages.iter().filter_map(|page| page.pointer(field)?.as_u64()).sum();
    (sum("/scanned_items"), sum("/encryption_keys/0/items"))
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn redis_sees_no_value_and_a_changed_one_is_an_error() {
    let server = Server::redis().await;
    let cluster = start(3, server.settings.clone()).await;
    let api = cluster.api();
    let body = |key: &str| json!({"key": key, "value": [CANARY, 1.5], "metadata": {"tags": [CANARY]}});
    set(&api, "redis", body("plain")).await;
    encrypt(&api, "redis", true).await;
    for key in ["a", "b"] {
        set(&api, "redis", body(key)).await;
    }
    let there = |key: &str| server.ask(&format!("GET ringhold:default:{key}\r\n")).unwrap();
    assert!(there("plain").contains(CANARY) && there("a").contains("sealed1:"), "{}", there("a"));
    for key in ["a", "b"] {
        assert!(!there(key).contains(CANARY), "{}", there(key));
    }
    for key in ["plain", "a", "b"] {
        let item = item(&api, "redis", key).await.unwrap();
        assert_eq!((&item["value"], &item["metadata"]), (&json!([CANARY, 1.5]), &json!({"tags": [CANARY]})));
    }
    server.ask("SETRANGE ringhold:default:a 100 !!!!\r\n").unwrap();
    api.get("/api/cache/get/a?backend=redis").await.refused(500, "unreadable_value");
    let batch = api.post("/api/cache/get-batch?backend=redis", &json!(["a", "b", "plain"])).await.ok();
    assert_eq!((&batch["found_count"], &batch["failed_count"]), (&json!(2), &json!(1)), "{batch}");
    let export = api.get("/api/cache/export?backend=redis").await.ok();
    assert_eq!((&export["total_items"], &export["omitted"]["keys"]), (&json!(2), &json!(["a"])), "{export}");
    let warmed = api.post_raw("/api/cache/warm/redis?backend=memory", String::new()).await.text;
    assert!(warmed.contains(r#""successful_count":2"#) && warmed.contains("unreadable_value"), "{warmed}");
    assert_eq!(scanned_and_encrypted(&api, "redis").await, (3, 2));
    encrypt(&api, "redis", false).await;
    set(&api, "redis", body("a")).await;
    assert!(there("a").contains(CANARY), "{}", there("a"));
    assert_eq!(item(&api, "redis", "b").await.unwrap()["value"], json!([CANARY, 1.5]), "both forms are read");
}

#[tokio::test]
async fn files_hold_no_value() {
    let cluster = start(1, Settings { file: Some("cache".into()), ..Settings::default() }).await;
    let api = cluster.api();
    encrypt(&api, "file", true).await;
    let body = json!({"key": "k", "value": CANARY, "metadata": {"note": CANARY}});
    set(&api, "file", body).await;
    assert_eq!(item(&api, "file", "k").await.unwrap()["value"], CANARY);
    assert_eq!(scanned_and_encrypted(&api, "file").await.1, 1);
    let mut files = 0;
    look(&cluster.folder().join("node-0/cache"), &mut |bytes| {
        files += 1;
        assert!(!bytes.windows(CANARY.len()).any(|part| part == CANARY.as_bytes()));
    });
    assert!(files > 0, "there is a row");
}

/// Calls `see` with the contents of every file below `folder`.
fn look(folder: &Path, see: &mut impl FnMut(&[u8])) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { look(&path, see) } else { see(&fs::read(path).unwrap()) }
    }
}

#[tokio::test]
async fn a_corrupt_row_does_not_block_a_fill() {
    let database = Some(DatabaseSettings::Sqlite("cache.db".into()));
    let mut cluster = start(1, Settings { database, ..Settings::default() }).await;
    let api = cluster.api();
    encrypt(&api, "database", true).await;
    for key in ["corrupt", "intact"] {
        set(&api, "database", json!({"key": key, "value": CANARY.repeat(9)})).await;
    }
    let disk = Database::new(&DatabaseSettings::Sqlite(cluster.folder().join("node-0/cache.db"))).unwrap();
    let key = key("default", "corrupt");
    let mut body = disk.get(std::slice::from_ref(&key)).await.unwrap().remove(0).unwrap().to_vec();
    *body.last_mut().unwrap() ^= 1;
    let rows = disk.scan("default", None, 10).await.unwrap().rows;
    let (_, stamp) = rows.into_iter().find(|(name, _)| &**name == "corrupt").unwrap();
    let row = Row { key, stamp, ttl_ms: None, body: body.into() };
    assert_eq!(disk.put(&[row]).await.unwrap(), [Put::Stored]);

    cluster.add_node();

    let is_filled = async || cluster.state().ranges.iter().all(|range| range.in_sync.len() == 2).then_some(());
    ringhold_harness::wait::until("the new node to be filled", is_filled).await;
    assert_eq!(item(&api, "database", "corrupt").await, None);
    assert!(item(&api, "database", "intact").await.is_some());
}
