//! Tests warm restarts: the data that `RINGHOLD_PERSIST` keeps through a clean stop, and the handling of unusable files.

use std::{path::PathBuf, process::Command};

use ringhold_harness::{
    client::Api,
    fleet::Fleet,
    migration::{assert_same, fill},
    redis_library::connect,
    resp::Client,
    server::Server,
    wait,
};
use serde_json::{Value, json};

const KEY: &str = "CACHE_ENCRYPTION_KEY";

/// Starts a cluster that saves its ranges, with these additional variables on every node.
pub(crate) async fn start(nodes: usize, environment: &[(&str, &str)]) -> Fleet {
    let mut fleet = Fleet::prepare(nodes).with_flags(&["--ranges", "64", "--cache-default-ttl", "0"]);
    let usual = [("RINGHOLD_PERSIST", "true"), ("CACHE_MAX_ITEMS", "0")];
    for member in &mut fleet.members {
        let all = usual.iter().chain(environment);
        member.environment = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    }
    fleet.start_nodes(&Vec::from_iter(0..nodes));
    fleet.add_router(&[], &[("RINGHOLD_REDIS_PORT", "0")]).await;
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
    fleet
}

/// Starts stopped nodes, and waits until the cluster has settled with them.
pub(crate) async fn resume(fleet: &mut Fleet, numbers: &[usize]) {
    fleet.start_nodes(numbers);
    for number in numbers {
        fleet.wait_ready(*number).await;
    }
    fleet.wait_healthy().await;
    fleet.wait_settled().await;
}

pub(crate) fn file(fleet: &Fleet, number: usize) -> PathBuf {
    fleet.members[number].data.join("ranges.saved")
}

/// Stores `count` items of about 200 bytes in a backend.
pub(crate) async fn store(api: &Api, backend: &str, count: usize) {
    let item = |n| json!({"key": format!("k{n}"), "value": format!("secret {n:0200}"), "backend": backend});
    for batch in Vec::from_iter((0..count).map(item)).chunks(1_000) {
        assert_eq!(api.post("/api/cache/set-batch", &json!(batch)).await.ok()["successful_count"], batch.len());
    }
}

/// Returns the items of a backend, checking that each has the value from `store`.
pub(crate) async fn stored(api: &Api, backend: &str) -> usize {
    let export = api.get(&format!("/api/cache/export?backend={backend}")).await.ok();
    assert_eq!(export["complete"], true);
    let items = export["data"].as_object().expect("an object of items");
    for (key, item) in items {
        assert_eq!(item["value"], format!("secret {:0>200}", &key[1..]));
    }
    items.len()
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn every_type_returns_with_its_ttl_version_tags_and_access_count() {
    let (mut fleet, redis) = (start(3, &[]).await, Server::start_redis("").await);
    let (api, address) = (fleet.api().in_namespace("shop"), fleet.routers()[0].redis());
    [redis.address, address].into_iter().for_each(|server| fill(&mut connect(server), 3_000));
    let item = json!({"key": "tagged", "value": {"a": 1}, "ttl": 900, "metadata": {"tags": ["sale"], "by": "me"}});
    api.post("/api/cache/set", &item).await.ok();
    let read = async || api.get("/api/cache/get/tagged?consistency=strict").await.ok()["cache_item"].take();
    let mut before = Value::Null;
    for _ in 0..5 {
        before = read().await;
    }
    api.post("/api/cache/set", &json!({"key": "brief", "value": 1, "ttl": 1})).await.ok();

    fleet.terminate_together(&[0, 1, 2]);
    resume(&mut fleet, &[0, 1, 2]).await;

    assert_eq!(assert_same(&[redis.address], address, 0), 3_000);
    let after = read().await;
    for field in ["value", "version", "metadata", "created_at", "data_type"] {
        assert!(!before[field].is_null() && after[field] == before[field], "{field}: {before} {after}");
    }
    assert_eq!(after["access_count"], 6);
    assert_eq!(api.value("brief").await, None);
    api.post("/api/cache/invalidate", &json!({"tags": ["sale"]})).await.ok();
    assert_eq!(api.value("tagged").await, None);
    assert!((0..3).all(|number| !file(&fleet, number).exists()));
    assert_eq!(fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn an_encrypted_file_needs_its_key_and_is_kept_without_it() {
    let key = "1".repeat(64);
    let mut fleet = start(1, &[("CACHE_ENCRYPTION_ENABLED", "true"), (KEY, &key)]).await;
    store(&fleet.api(), "memory", 500).await;
    fleet.api().set("confidential", json!(1)).await;
    fleet.api().delete("/api/cache/delete/confidential").await.ok();
    fleet.terminate_together(&[0]);
    let bytes = std::fs::read(file(&fleet, 0)).unwrap();
    for plain in [&b"secret"[..], b"confidential", b"k499"] {
        assert!(!bytes.windows(plain.len()).any(|window| window == plain));
    }

    fleet.members[0].environment.push((KEY.to_owned(), "2".repeat(64)));
    fleet.start_nodes(&[0]);
    assert_eq!(fleet.wait_end(0).code(), Some(1));
    assert!(fleet.log(0).contains("add that key to CACHE_ENCRYPTION_KEY"), "{}", fleet.log(0));

    fleet.members[0].environment.pop();
    resume(&mut fleet, &[0]).await;
    assert_eq!(stored(&fleet.api(), "memory").await, 500);
}

#[tokio::test]
async fn a_cut_file_yields_its_whole_ranges_and_the_others_are_reset() {
    let mut fleet = start(1, &[]).await;
    store(&fleet.api(), "memory", 4_000).await;
    fleet.terminate_together(&[0]);
    let saved = std::fs::File::options().write(true).open(file(&fleet, 0)).unwrap();
    saved.set_len(saved.metadata().unwrap().len() / 2).unwrap();

    resume(&mut fleet, &[0]).await;

    assert!((1_000..2_400).contains(&stored(&fleet.api(), "memory").await));
    let resets = fleet.cluster().await["ranges"]["resets"].as_u64().unwrap();
    assert!((20..48).contains(&resets), "{resets}");
    assert!(fleet.errors().iter().any(|error| error.contains("the file of saved ranges is cut short")));
}

#[tokio::test]
async fn a_file_that_was_used_once_resurrects_nothing() {
    let mut fleet = start(1, &[]).await;
    store(&fleet.api(), "memory", 100).await;
    fleet.terminate_together(&[0]);
    let copy = std::fs::read(file(&fleet, 0)).unwrap();
    resume(&mut fleet, &[0]).await;
    fleet.api().delete("/api/cache/delete/k7").await.ok();
    fleet.kill(&[0]);
    std::fs::write(file(&fleet, 0), copy).unwrap();

    resume(&mut fleet, &[0]).await;

    assert_eq!(stored(&fleet.api(), "memory").await, 0);
    assert!(fleet.log(0).contains("discarded 64 saved ranges"), "{}", fleet.log(0));
}

#[tokio::test]
async fn a_clear_while_a_node_is_down_applies_to_its_saved_ranges() {
    let mut fleet = start(3, &[]).await;
    let (kept, cleared) = (fleet.api(), fleet.api().in_namespace("cleared"));
    store(&kept, "memory", 300).await;
    store(&cleared, "memory", 300).await;
    kept.patch("/api/cluster/settings", &json!({"replication_factor": 1, "reset_after_s": 600})).await.ok();
    fleet.wait_settled().await;
    fleet.terminate_together(&[0, 1, 2]);
    fleet.start_nodes(&[0, 1]);
    // A clear that is committed before the nodes serve would count no items.
    for number in 0..2 {
        fleet.wait_ready(number).await;
    }
    // The clear is committed once it deletes items. It is reported as incomplete, because a third of the ranges is away.
    wait::until("two nodes to commit the clear", async || {
        let response = cleared.post("/api/cache/clear", &Value::Null).await.json();
        (response["code"] == "incomplete" && response["deleted_count"].as_u64() > Some(0)).then_some(())
    })
    .await;

    resume(&mut fleet, &[2]).await;

    assert_eq!((stored(&kept, "memory").await, stored(&cleared, "memory").await), (300, 0));
}

#[tokio::test]
async fn a_handover_evicts_nothing_from_a_full_cluster() {
    let mut fleet = start(3, &[("CACHE_MAX_MEMORY", "4194304")]).await;
    let api = fleet.api();
    api.patch("/api/cluster/settings", &json!({"replication_factor": 1})).await.ok();
    fleet.wait_settled().await;
    store(&api, "memory", 50_000).await;
    let before = stored(&api, "memory").await;
    assert!(before < 50_000, "the nodes are full");

    (0..3).for_each(|number| fleet.terminate_together(&[number]));
    resume(&mut fleet, &[0, 1, 2]).await;

    assert_eq!(stored(&api, "memory").await, before);
    assert_eq!(fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn items_of_a_backend_and_of_memory_survive_side_by_side() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    for backend in ["file", "memory"] {
        store(&api, backend, 400).await;
    }
    api.delete("/api/cache/delete/k7?backend=file").await.ok();

    fleet.terminate_together(&[0, 1, 2]);
    resume(&mut fleet, &[2, 1, 0]).await;

    assert_eq!((stored(&api, "file").await, stored(&api, "memory").await), (399, 400));
    let mut redis = Client::connect(fleet.routers()[0].redis()).await;
    assert_eq!(redis.call("DBSIZE").await, "400");
    assert_eq!(fleet.errors(), [""; 0]);
}

/// The archive is the data folder of a single node that was stopped with the first file format and an encryption key.
#[tokio::test]
async fn a_data_folder_of_the_first_format_opens_whole() {
    let mut fleet = Fleet::prepare(1);
    let (archive, data) =
        (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/saved-format-1.tar.gz"), &fleet.members[0].data);
    std::fs::create_dir(data).unwrap();
    assert!(Command::new("tar").args(["-xzf", archive]).current_dir(data).status().unwrap().success());
    fleet.members[0].environment = vec![(KEY.to_owned(), "1".repeat(64))];

    fleet.start_nodes(&[0]);
    fleet.add_router(&[], &[("RINGHOLD_REDIS_PORT", "0")]).await;
    fleet.wait_healthy().await;

    let mut redis = Client::connect(fleet.routers()[0].redis()).await;
    let commands = "GET text\nHGET hash b\nLINDEX list 2\nSISMEMBER set m\nZSCORE ranking low\nEXISTS deleted";
    assert_eq!(redis.pipeline(commands).await, ["hello", "2", "z", "1", "1.5", "0"]);
    let item = fleet.api().in_namespace("shop").get("/api/cache/get/tagged").await.ok()["cache_item"].take();
    assert_eq!([&item["value"], &item["metadata"]], [&json!({"a": 1}), &json!({"tags": ["sale"]})]);
    assert_eq!(item["version"], "6-1");
}
