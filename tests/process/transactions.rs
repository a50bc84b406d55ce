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
