//! Each protocol reads, changes and deletes the items of the other one.

use ringhold_harness::wait;
use serde_json::json;

use super::{
    samples::Form,
    stock::{Clients, STALE, Stock},
};

#[tokio::test]
async fn every_kind_is_read_touched_copied_and_deleted_through_both_protocols() {
    let stock = Stock::start(3).await;
    let Stock { clients, items, .. } = &stock;
    stock.check().await;
    for item in items {
        assert_eq!(clients.api.post(&item.path("touch"), &json!({"ttl": 4_900})).await.ok()["found"], true);
        clients.ask::<()>(&[b"RENAME", b"elsewhere"], &item.bytes).await;
        clients.ask::<()>(&[b"RENAME", &item.bytes], b"elsewhere").await;
        clients.ask::<()>(&[b"COPY", &item.bytes, b"DB", b"1"], &item.bytes).await;
    }
    stock.check().await;
    let copies = Clients::connect(&stock.cluster, 1).await;
    copies.check(items).await;
    for item in items {
        assert_eq!(clients.api.delete(&item.path("delete")).await.ok()["found"], true, "{item:?}");
        assert_eq!(copies.ask::<u64>(&[b"DEL"], &item.bytes).await, 1, "{item:?}");
    }
    clients.check(&[]).await;
    copies.check(&[]).await;
}

#[tokio::test]
async fn a_value_that_is_written_back_with_keep_kind_stays_what_it_was() {
    let stock = Stock::start(1).await;
    for query in ["keep_kind=true", "keep_kind=true&keep_ttl=true"] {
        for item in stock.items.iter().filter(|item| item.sample.structure().is_none()) {
            let shown = stock.clients.api.get(&item.path("get")).await.raw(&["cache_item"]);
            stock.clients.api.post_raw(&format!("/api/cache/set?{query}"), shown).await.ok();
        }
        stock.check().await;
    }
    // `keep_kind` cannot keep an item as raw bytes when the new value is a JSON array. The array replaces the bytes,
    // and the new TTL applies.
    let replacement = json!({"key": "Redis:raw-digits", "value": [1], "ttl": 0});
    let stored = stock.clients.api.post("/api/cache/set?keep_kind=true", &replacement).await.ok();
    assert_eq!(stored["ttl"], json!(null));
    assert_eq!(stock.clients.api.value("Redis:raw-digits").await, Some(json!([1])));
}

#[tokio::test]
async fn incr_counts_exactly_the_values_that_get_shows_as_an_integer() {
    let Stock { cluster: _cluster, clients, items } = Stock::start(1).await;
    for item in &items {
        let sum = clients.try_ask::<i64>(&[b"INCR"], &item.bytes).await.ok();
        assert_eq!(sum, (item.sample.reply == [b"41"]).then_some(42), "{item:?}");
        if sum.is_none() {
            continue;
        }
        assert_eq!(clients.ask::<String>(&[b"GET"], &item.bytes).await, "42");
        let shown = clients.api.get(&item.path("get")).await.raw(&["cache_item", "value"]);
        assert_eq!(shown, item.sample.json.replace("41", "42"), "{item:?} keeps its type");
        // REST distinguishes JSON strings from numbers, and increments only numbers.
        let status = clients.api.post(&item.path("incr"), &json!({})).await.status;
        assert_eq!(status, if item.sample.form == Form::Json { 409 } else { 200 }, "{item:?}");
    }
    for text in ["041", "+41", " 41", "41.0", "-0", ""] {
        clients.api.set("text", json!(text)).await;
        assert!(clients.try_ask::<i64>(&[b"INCR"], b"text").await.is_err(), "Redis refuses {text:?}");
    }
    let in_backend = json!({"key": "text", "value": "41", "strategy": "write_through"});
    clients.api.post("/api/cache/set", &in_backend).await.ok();
    assert_eq!(clients.ask::<i64>(&[b"INCR"], b"text").await, 42);
    assert_eq!(clients.api.value("text").await, Some(json!("42")));
}

#[tokio::test]
async fn redis_writes_treat_a_stale_item_as_missing() {
    let Stock { cluster: _cluster, clients, .. } = Stock::start(1).await;
    let writes: [&[&[u8]]; 5] =
        [&[b"INCR"], &[b"SETNX", b"a"], &[b"APPEND", b"a"], &[b"HSET", b"a", b"b"], &[b"ZADD", b"1", b"a"]];
    let keys = (0..writes.len()).map(|number| format!("{STALE}:{number}")).collect::<Vec<_>>();
    for key in &keys {
        clients.api.post("/api/cache/set", &json!({"key": key, "value": 7, "ttl": 1, "stale_ttl": 600})).await.ok();
    }
    for (key, write) in keys.iter().zip(writes) {
        let is_stale = async || clients.api.value(key).await.is_none().then_some(());
        wait::until("the item to go stale", is_stale).await;
        assert_eq!(clients.ask::<i64>(write, key.as_bytes()).await, 1, "{key}");
        assert_eq!(clients.ask::<i64>(&[b"TTL"], key.as_bytes()).await, -1, "{key}");
    }
    // `DEL` also removes a stale value, although it replies that no key existed.
    assert_eq!(clients.ask::<u64>(&[b"DEL"], STALE.as_bytes()).await, 0);
    assert_eq!(clients.api.value(&format!("{STALE}?stale=true")).await, None);
}
