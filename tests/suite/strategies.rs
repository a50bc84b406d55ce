//! Eviction strategies, set for the cache or for single items, and changed while the cache is full.

use ringhold_harness::client::Api;
use serde_json::{Value, json};

use crate::small::{keys, small};

async fn configure(api: &Api, strategy: &str) {
    api.patch("/api/cache/config", &json!({"strategy": strategy})).await.ok();
}

async fn set_with(api: &Api, key: &str, more: Value) -> Value {
    let mut body = json!({"key": key, "value": 1});
    body.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
    api.post("/api/cache/set", &body).await.ok()
}

#[tokio::test]
async fn the_strategy_of_a_full_cache_can_be_changed_and_every_item_stays() {
    let (_cluster, api) = small(6).await;
    let ttls = [500, 100, 400, 300, 600, 200];
    for (n, ttl) in ttls.into_iter().enumerate() {
        set_with(&api, &format!("k{n}"), json!({"ttl": ttl})).await;
    }
    // k0 is the oldest, k3 the least recently used, k4 the least often used, k1 expires soonest.
    for key in ["k3", "k3", "k0", "k0", "k0", "k1", "k1", "k2", "k2", "k5", "k5", "k4"] {
        api.value(key).await;
    }
    let all = ["k0", "k1", "k2", "k3", "k4", "k5"];
    for strategy in ["ttl", "sieve", "fifo", "w_tinylfu", "lfu", "s3fifo", "lru", "fifo", "ttl", "lfu"] {
        configure(&api, strategy).await;
        assert_eq!(keys(&api).await, all, "{strategy}");
        assert_eq!(api.get("/api/cache/get/k0").await.ok()["cache_item"]["strategy"], strategy);
    }
    // Under `lfu`, k4 has the fewest reads and is evicted. The new item has been used only once, so it would be next.
    api.set("new0", json!(1)).await;
    assert_eq!(keys(&api).await, ["k0", "k1", "k2", "k3", "k5", "new0"]);
    configure(&api, "ttl").await;
    api.set("new1", json!(1)).await;
    assert_eq!(keys(&api).await, ["k0", "k2", "k3", "k5", "new0", "new1"]);
    // After the switch to `fifo`, the existing items are evicted in no particular order, but all before any new item.
    configure(&api, "fifo").await;
    for n in 2..6 {
        api.set(&format!("new{n}"), json!(1)).await;
        api.value("k2").await;
    }
    assert_eq!(keys(&api).await, ["new0", "new1", "new2", "new3", "new4", "new5"]);
    configure(&api, "lru").await;
    api.value("new0").await;
    api.set("new6", json!(1)).await;
    assert_eq!(keys(&api).await, ["new0", "new2", "new3", "new4", "new5", "new6"]);
    let stats = api.get("/api/cache/stats").await.ok();
    assert_eq!(stats["raw_stats"]["evictions"].as_u64(), Some(7));
}

#[tokio::test]
async fn an_item_competes_with_those_of_its_own_strategy() {
    let (_cluster, api) = small(6).await;
    for n in 0..2 {
        api.set(&format!("lru{n}"), json!(n)).await;
    }
    for n in 0..4 {
        let stored = set_with(&api, &format!("own{n}"), json!({"strategy": "fifo"})).await;
        assert_eq!(stored["strategy"], "fifo");
    }
    // Most items use `fifo`, so the oldest of those is evicted, even though it was just read.
    api.value("own0").await;
    api.value("lru0").await;
    api.set("new0", json!(1)).await;
    assert_eq!(keys(&api).await, ["lru0", "lru1", "new0", "own1", "own2", "own3"]);
    // Each strategy now has three items. The configured strategy, `lru`, wins the tie and evicts lru1.
    api.set("new1", json!(1)).await;
    assert_eq!(keys(&api).await, ["lru0", "new0", "new1", "own1", "own2", "own3"]);
    // An item that is overwritten without a strategy falls back to the configured one.
    api.set("own1", json!(1)).await;
    assert_eq!(api.get("/api/cache/get/own1").await.ok()["cache_item"]["strategy"], "lru");
    api.set("new2", json!(1)).await;
    assert_eq!(keys(&api).await, ["new0", "new1", "new2", "own1", "own2", "own3"]);
    // A change of the configuration does not affect items that have their own strategy.
    configure(&api, "lfu").await;
    assert_eq!(api.get("/api/cache/get/own2").await.ok()["cache_item"]["strategy"], "fifo");
}

#[tokio::test]
async fn what_there_is_can_be_named_and_nothing_else() {
    let (_cluster, api) = small(6).await;
    let response = api.post("/api/cache/set", &json!({"key": "k", "value": 1, "strategy": "best"})).await;
    assert_eq!(response.validation_errors(), ["enum body.strategy"]);
    for strategy in ["lru", "lfu", "fifo", "ttl", "s3fifo", "w_tinylfu", "sieve", "gdsf", "auto"] {
        let body = json!([{"key": "k", "value": 1, "strategy": strategy}]);
        let response = api.post("/api/cache/set-batch", &body).await.ok();
        assert_eq!(response["successful_count"], 1, "{response}");
        assert_eq!(api.get("/api/cache/get/k").await.ok()["cache_item"]["strategy"], strategy);
    }
}
