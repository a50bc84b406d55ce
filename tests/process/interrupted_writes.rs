//! Tests of writes that have stored their row, but not their stub.

use reqwest::Method;
use ringhold_harness::fleet::Fleet;
use ringhold_node::backend::{Driver, Row, RowKey, RowPage, Stamp, file::Files};
use serde_json::json;

use crate::warm_restart::{resume, start};

/// Starts nodes with 20 write-through counters, of which at most two are in memory.
async fn start_with_counters(nodes: usize) -> Fleet {
    let fleet =
        start(nodes, &[("CACHE_STRATEGY", "write_through"), ("CACHE_WRITE_STORE", "file"), ("CACHE_MAX_ITEMS", "2")])
            .await;
    let api = fleet.api();
    for n in 0..20 {
        api.set(&format!("k{n}"), json!(1)).await;
    }
    fleet
}

/// Opens the files of a node that is not running, and lists the counters' rows.
async fn rows_of(fleet: &Fleet, node: usize) -> (Files, Vec<(RowKey, Stamp)>) {
    let files = Files::new(&fleet.members[node].data.join("cache")).expect("the files can be opened");
    let RowPage { mut rows, mut next } = files.scan_all(None, 100).await.expect("the rows can be listed");
    while let Some(after) = next {
        let page = files.scan_all(Some(&after), 100).await.expect("the rows can be listed");
        rows.extend(page.rows);
        next = page.next;
    }
    rows.retain(|(key, _)| &*key.namespace == "default@memory");
    (files, rows)
}

/// Makes each row of a node that is not running newer than its stub.
async fn interrupt_writes(fleet: &Fleet, node: usize) {
    let (files, rows) = rows_of(fleet, node).await;
    assert_eq!(rows.len(), 20);
    for (key, mut stamp) in rows {
        stamp.number.seq += 100;
        let body = files.get(std::slice::from_ref(&key)).await.expect("the row can be read").remove(0);
        let mut body: serde_json::Map<_, _> =
            serde_json::from_slice(&body.expect("the row exists")).expect("it is JSON");
        body.retain(|field, _| field != "ver" && field != "maker");
        let body = format!(r#"{{"ver":"{}",{}"#, stamp.to_text(), &json!(body).to_string()[1..]);
        files.put(&[Row { key, stamp, ttl_ms: None, body: body.into() }]).await.expect("the row can be written");
    }
}

#[tokio::test]
async fn an_increment_that_outgrows_the_quota_counts_once() {
    let fleet = start_with_counters(1).await;
    let (api, by) = (fleet.api(), 1_u64 << 60);
    api.send(api.request(Method::PUT, "/api/namespaces/default/quota").json(&json!({"max_memory": 1}))).await.ok();
    for n in 0..10 {
        assert_eq!(api.post(&format!("/api/cache/incr/k{n}"), &json!({"by": by})).await.ok()["value"], by + 1);
        assert_eq!(api.value(&format!("k{n}")).await, Some(json!(by + 1)));
    }
}

#[tokio::test]
async fn a_fill_keeps_the_items_whose_rows_are_newer_than_their_stubs() {
    let mut fleet = start_with_counters(1).await;
    fleet.terminate_together(&[0]);
    interrupt_writes(&fleet, 0).await;
    resume(&mut fleet, &[0]).await;
    fleet.api().patch("/api/cache/config", &json!({"max_items": 0})).await.ok();
    let joined = fleet.join(&[0]);
    fleet.wait_ready(joined).await;
    fleet.wait_settled().await;
    assert_eq!(fleet.api().get("/api/cache/export").await.ok()["data"].as_object().unwrap().len(), 20);
}

#[tokio::test]
async fn a_replica_deletes_a_row_that_is_newer_than_the_deleted_item() {
    let (mut fleet, nodes) = (start_with_counters(2).await, [0, 1]);
    fleet.terminate_together(&nodes);
    for node in nodes {
        interrupt_writes(&fleet, node).await;
    }
    resume(&mut fleet, &nodes).await;
    let keys: Vec<_> = (0..20).map(|n| format!("k{n}")).collect();
    fleet.api().post("/api/cache/delete-batch", &json!(keys)).await.ok();
    fleet.kill_together(&nodes);
    for node in nodes {
        assert_eq!(rows_of(&fleet, node).await.1, []);
    }
}
