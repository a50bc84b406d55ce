//! Tests the largest transaction. On a busy machine, the unoptimised build of `cargo test` cannot commit it before its
//! holds expire.

use ringhold_harness::fleet::Fleet;
use serde_json::{Value, json};

#[tokio::test]
async fn a_transaction_may_have_a_thousand_keys() {
    let fleet = Fleet::start().await;
    fleet.wait_settled().await;
    let api = fleet.api();
    let sets: Value = (0..1_000).map(|n| json!({"op": "set", "key": format!("k{n}"), "value": n})).collect();
    let response = api.post("/api/cache/transaction", &sets).await.ok();
    assert_eq!(response["results"].as_array().map(Vec::len), Some(1_000));
    assert_eq!(api.get("/api/cache/keys").await.ok()["total_keys"], 1_000);
}

#[tokio::test]
async fn bounds_are_refused_until_all_nodes_know_them() {
    let fleet = crate::warm_restart::start(1, &[("RINGHOLD_FEATURE_LEVEL", "7")]).await;
    let (api, bounded) = (fleet.api(), json!({"op": "incr", "key": "stock", "by": -1, "min": 0}));
    for response in [
        api.post("/api/cache/incr/stock", &json!({"by": -1, "min": 0})).await,
        api.post("/api/cache/transaction", &json!([bounded])).await,
    ] {
        assert!(response.status == 422 && response.text.contains("all nodes have been upgraded"), "{}", response.text);
    }
    assert_eq!(api.post("/api/cache/incr/stock", &json!({"by": -1})).await.ok()["value"], -1);
}
