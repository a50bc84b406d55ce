//! Tests `incr`, `getset` and `touch` on items whose value is in an external backend.

use std::time::{Duration, Instant};

use bytes::Bytes;
use ringhold_harness::{client::Api, direct::Direct, server::Server, wait};
use ringhold_model::{
    RouterId, Version,
    config::Backend,
    value::Kind,
    wire::{Action, NewRecord, PointResult},
};
use ringhold_node::backend::{Driver, Envelope, Maker, Put, Row, RowKey, Stamp, WriteKind};
use serde_json::{Value, json};

use crate::cluster::{item, set, start_patient};

/// Checks that these operations behave on `backend` as they do in memory.
pub async fn change_items(api: &Api, backend: &str) {
    let call = async |path: &str, mut body: Value| {
        body["backend"] = json!(backend);
        api.post(&format!("/api/cache/{path}"), &body).await
    };
    let made = call("incr/n", json!({"by": 5, "initial": 10, "ttl": 600, "metadata": {"tags": ["sum"]}})).await.ok();
    assert_eq!((&made["value"], &made["ttl"]), (&json!(15), &json!(600)));
    let counts = (0..20).map(|_| call("incr/n", json!({"by": 2, "ttl": 5})));
    let counted = futures_util::future::join_all(counts).await;
    let mut sums: Vec<u64> = counted.iter().map(|response| response.ok()["value"].as_u64().expect("a sum")).collect();
    sums.sort_unstable();
    assert_eq!(sums, (1..=20).map(|n| 15 + 2 * n).collect::<Vec<_>>(), "each counts once");
    let there = item(api, backend, "n").await.expect("it is there");
    assert_eq!(
        (&there["value"], &there["data_type"], &there["metadata"]["tags"][0]),
        (&json!(55), &json!("number"), &json!("sum"))
    );
    assert!(there["ttl"].as_u64() > Some(500), "it keeps its time: {there}");
    set(api, backend, json!({"key": "word", "value": "a"})).await;
    call("incr/word", json!({})).await.refused(409, "not_an_integer");
    call("incr/n", json!({"by": i64::MAX})).await.refused(409, "integer_overflow");
    assert_eq!(item(api, backend, "word").await.expect("it is there")["value"], "a");

    // Increments that wait for each other share a write, and each is judged by its own sum.
    let takes = futures_util::future::join_all((0..20).map(|_| call("incr/n", json!({"by": -5, "min": 0})))).await;
    let refused: Vec<_> = takes.iter().filter(|response| response.status != 200).collect();
    refused.iter().for_each(|response| drop(response.refused(409, "out_of_bounds")));
    assert_eq!((refused.len(), &item(api, backend, "n").await.expect("it is there")["value"]), (9, &json!(0)));
    assert_eq!(call("incr/n", json!({"by": 55, "max": 55})).await.ok()["value"], 55);

    let swapped = call("getset/word", json!({"value": [1, 2], "ttl": 60})).await.ok();
    assert_eq!(swapped["cache_item"]["value"], "a", "{swapped}");
    assert_eq!(item(api, backend, "word").await.expect("it is there")["value"], json!([1, 2]));
    let first = call("getset/fresh", json!({"value": 1})).await.ok();
    assert_eq!(first["found"], false, "{first}");
    assert_eq!(item(api, backend, "fresh").await.expect("it is there")["value"], 1);

    let load = async || api.get(&format!("/api/cache/get/dear?backend={backend}&lease=60")).await.ok();
    let (token, other) = (load().await["token"].clone(), load().await);
    assert!(token.is_string() && other["token"].is_null(), "one caller loads it: {other}");
    call("set", json!({"key": "dear", "value": "loaded", "if_version": token})).await.ok();
    assert_eq!(load().await["cache_item"]["value"], "loaded");
    call("set", json!({"key": "dear", "value": "late", "if_version": token})).await.refused(409, "condition_not_met");

    // `touch` must also extend the TTL of the backend's row, or the row would disappear after two seconds. Retry if the
    // machine is so slow that the item expires before the touch.
    let touched = wait::until("a touch in time", async || {
        let begin = Instant::now();
        set(api, backend, json!({"key": "brief", "value": {"kept": true}, "ttl": 2})).await;
        set(api, backend, json!({"key": "other", "value": 1, "ttl": 2})).await;
        let touched = call("touch/brief", json!({"ttl": 900})).await.ok();
        let is_too_late = touched["found"] == false && begin.elapsed() >= Duration::from_secs(2);
        (!is_too_late).then_some(touched)
    })
    .await;
    assert_eq!((&touched["found"], &touched["ttl"]), (&json!(true), &json!(900)));
    assert_eq!(call("touch/nothing", json!({"ttl": 9})).await.ok()["found"], false);
    wait::until("the other to expire", async || item(api, backend, "other").await.is_none().then_some(())).await;
    assert_eq!(item(api, backend, "brief").await.expect("it outlives its first time")["value"], json!({"kept": true}));
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn an_increment_whose_node_was_lost_before_the_table_had_it_is_counted_once() {
    let server = Server::redis().await;
    let cluster = start_patient(1, server.settings.clone()).await;
    let (api, direct) = (cluster.api(), Direct::to(cluster.nodes[0].rpc));
    let driver = server.driver();
    let increment = |n| Action::Increment { n, by: 1, initial: 0, record: NewRecord::new(b"", Kind::Number) };
    let sum = |result: &PointResult<'_>| match result {
        PointResult::Counted { value, .. } => *value,
        other => panic!("no sum: {other:?}"),
    };
    // Each write has its own operation id. Otherwise a range that has both keys would treat the second write as a retry
    // of the first.
    for (n, key, is_read_first) in [(5, "unread", false), (6, "read", true)] {
        set(&api, "redis", json!({"key": key, "value": 41})).await;
        // Simulate a primary that wrote the row and crashed before it replicated the write.
        lose_increment(&*driver, key, n).await;
        if is_read_first {
            assert_eq!(item(&api, "redis", key).await.expect("it is there")["value"], 42);
            set(&api, "redis", json!({"key": key, "value": 100})).await;
        }
        let state = cluster.state();
        for _ in 0..2 {
            let response = direct.retry(&state, Backend::Redis, RouterId(99), key, increment(n), sum).await.unwrap();
            assert_eq!(response, 42, "{key}");
        }
        let value = if is_read_first { 100 } else { 42 };
        assert_eq!(item(&api, "redis", key).await.expect("it is there")["value"], value, "{key}");
    }
}

/// Simulates an increment that reached the backend but was never replicated: overwrites the key's row with the value
/// 42, marked as written by operation `n` of router 99.
async fn lose_increment(driver: &dyn Driver, key: &str, n: u64) {
    let key = RowKey { namespace: "default".into(), key: key.into() };
    let body: Bytes = driver.get(std::slice::from_ref(&key)).await.unwrap().remove(0).expect("a row");
    let there = Stamp::of(&body).expect("a stamp");
    let stamp = Stamp { number: Version { seq: there.number.seq + 1, ..there.number }, ..there };
    let value = serde_json::value::RawValue::from_string("42".into()).unwrap();
    let envelope = Envelope {
        ver: stamp.to_text().into(),
        maker: Some(Maker { router: RouterId(99), n, kind: WriteKind::Increment }),
        value: &value,
        ..serde_json::from_slice(&body).unwrap()
    };
    let row = Row { key, stamp, ttl_ms: None, body: envelope.to_body().unwrap() };
    assert_eq!(driver.put(&[row]).await.unwrap(), [Put::Stored]);
}
