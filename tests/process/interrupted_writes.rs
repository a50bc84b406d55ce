//! Tests of writes that have stored their row, but not their stub.

use reqwest::Method;
use ringhold_harness::fleet::Fleet;
use ringhold_node::backend::{Driver, Row, RowPage, file::Files};
use serde_json::json;

use crate::warm_restart::{resume, start};

/// Starts a node with 20 write-through counters, of which at most two are in memory.
async fn start_with_counters() -> Fleet {
    let fleet =
        start(1, &[("CACHE_STRATEGY", "write_through"), ("CACHE_WRITE_STORE", "file"), ("CACHE_MAX_ITEMS", "2")]).await;
    let api = fleet.api();
    for n in 0..20 {
        api.set(&format!("k{n}"), json!(1)).await;
    }
    fleet
}

#[tokio::test]
async fn an_increment_that_outgrows_the_quota_counts_once() {
    let fleet = start_with_counters().await;
    let (api, by) = (fleet.api(), 1_u64 << 60);
    api.send(api.request(Method::PUT, "/api/namespaces/default/quota").json(&json!({"max_memory": 1}))).await.ok();
    for n in 0..10 {
        assert_eq!(api.post(&format!("/api/cache/incr/k{n}"), &json!({"by": by})).await.ok()["value"], by + 1);
        assert_eq!(api.value(&format!("k{n}")).await, Some(json!(by + 1)));
    }
}

#[tokio::test]
async fn a_fill_keeps_the_items_whose_rows_are_newer_than_their_stubs() {
    let mut fleet = start_with_counters().await;
    fleet.terminate_together(&[0]);
    let files = Files::new(&fleet.members[0].data.join("cache")).unwrap();
    let RowPage { mut rows, mut next } = files.scan_all(None, 100).await.unwrap();
    while let Some(after) = next {
        let page = files.scan_all(Some(&after), 100).await.unwrap();
        rows.extend(page.rows);
        next = page.next;
    }
    rows.retain(|(key, _)| &*key.namespace == "default@memory");
    assert_eq!(rows.len(), 20);
    for (key, mut stamp) in rows {
        stamp.number.seq += 100;
        let body = files.get(std::slice::from_ref(&key)).await.unwrap().remove(0).unwrap();
        let mut body: serde_json::Map<_, _> = serde_json::from_slice(&body).unwrap();
        body.retain(|field, _| field != "ver" && field != "maker");
        let body = format!(r#"{{"ver":"{}",{}"#, stamp.to_text(), &json!(body).to_string()[1..]);
        files.put(&[Row { key, stamp, ttl_ms: None, body: body.into() }]).await.unwrap();
    }
    drop(files);

    resume(&mut fleet, &[0]).await;
    fleet.api().patch("/api/cache/config", &json!({"max_items": 0})).await.ok();
    let joined = fleet.join(&[0]);
    fleet.wait_ready(joined).await;
    fleet.wait_settled().await;
    assert_eq!(fleet.api().get("/api/cache/export").await.ok()["data"].as_object().unwrap().len(), 20);
}
