//! A raw value is the same item for the other routes, the Redis port, exports, backups and backends.

use reqwest::Method;
use ringhold_harness::{
    cluster::{Cluster, Options},
    resp::{Client, Value},
};
use serde_json::json;

use super::{OCTET_STREAM, Store, noise};
use crate::{backup::Shell, small::with_files};

async fn one_node() -> (Cluster, Store, Client) {
    let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let (store, redis) = (Store::new(cluster.api(), "default"), Client::connect(cluster.redis_addresses()[0]).await);
    (cluster, store, redis)
}

async fn call(redis: &mut Client, words: &[&[u8]]) -> Value {
    redis.exact_pipeline(&[words.iter().map(|word| word.to_vec()).collect()]).await.remove(0)
}

#[tokio::test]
async fn the_redis_port_has_the_same_bytes_in_the_same_memory() {
    let (_cluster, store, mut redis) = one_node().await;
    let used = async || {
        store.api.get("/api/namespaces").await.ok()["namespaces"][0]["total_memory_usage"].as_u64().expect("bytes")
    };
    for value in [noise(300), b"text".to_vec(), Vec::new()] {
        call(&mut redis, &[b"SET", b"k", &value]).await;
        let over_redis = used().await;
        assert_eq!(store.read("k").await, (OCTET_STREAM.to_owned(), value.clone()));
        store.put("k?ttl=0", Some(OCTET_STREAM), &value).await;
        assert_eq!(used().await, over_redis);
        assert_eq!(call(&mut redis, &[b"GET", b"k"]).await, Value::Bulk(value));
    }
    redis.call("HSET hash field value").await;
    store.get("hash").await.refused(409, "wrong_type");
}

#[tokio::test]
async fn json_values_are_read_as_the_redis_port_reads_them() {
    let (_cluster, store, mut redis) = one_node().await;
    for (value, data_type, served, bytes) in [
        (json!("a \"b\"\n"), "string", "text/plain; charset=utf-8", &b"a \"b\"\n"[..]),
        (json!(""), "string", "text/plain; charset=utf-8", b""),
        (json!("a"), "json", "text/plain; charset=utf-8", b"a"),
        (json!("/wA="), "binary", OCTET_STREAM, b"\xff\0"),
        (json!({"a": [1]}), "dictionary", "application/json", br#"{"a":[1]}"#),
        (json!(7), "number", "application/json", b"7"),
    ] {
        store.api.post("/api/cache/set", &json!({"key": "k", "value": value, "data_type": data_type})).await.ok();
        assert_eq!(store.read("k").await, (served.to_owned(), bytes.to_vec()));
        assert_eq!(call(&mut redis, &[b"GET", b"k"]).await, Value::Bulk(bytes.to_vec()));
    }
    store.put("k", None, b"\xff\0").await;
    assert_eq!(store.api.value("k").await, Some(json!("/wA=")));
}

#[tokio::test]
async fn exports_and_backups_keep_the_bytes_the_type_and_the_tags() {
    let ((_source, store, _), shell) = (one_node().await, Shell::new());
    let values =
        [("image", Some("image/png"), noise(70_000)), ("text", None, b"\"a\"".to_vec()), ("empty", None, Vec::new())];
    for (key, content_type, value) in &values {
        store.put(&format!("{key}?tag=all"), *content_type, value).await;
    }
    for (save, load) in [("export items", "import items"), ("backup all", "restore all")] {
        let (_target, copy, _) = one_node().await;
        shell.run(&store.api, save, 0).await;
        shell.run(&copy.api, load, 0).await;
        for (key, content_type, value) in &values {
            assert!(
                copy.read(key).await == (content_type.unwrap_or(OCTET_STREAM).to_owned(), value.clone()),
                "{load} {key}"
            );
        }
        assert_eq!(copy.api.post("/api/cache/invalidate", &json!({"tags": ["all"]})).await.ok()["deleted_count"], 3);
    }
}

#[tokio::test]
async fn backends_and_write_through_items_keep_the_bytes_through_a_restart() {
    let mut cluster = Cluster::start_with(with_files()).await;
    let (store, value) = (Store::new(cluster.api(), "default"), noise(200_000));
    store.put("in-file?backend=file", Some("image/png"), &value).await;
    store.put("through?strategy=write_through", Some("image/png"), &value).await;
    cluster.nodes[0].stop();
    cluster.restart(0);
    cluster.wait_healthy().await;
    for key in ["in-file?backend=file", "through"] {
        assert!(store.read(key).await == ("image/png".to_owned(), value.clone()), "{key}");
        assert_eq!(store.call(Method::DELETE, key, &[], b"").await.status, 204);
        assert_eq!(store.get(key).await.status, 404);
    }
}
