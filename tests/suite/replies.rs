//! The size of a response is limited, however small the request is.

use std::time::Duration;

use reqwest::Method;
use ringhold_harness::cluster::{Cluster, Options};
use serde_json::json;

#[tokio::test]
async fn a_batch_of_large_values_is_answered_up_to_the_bound_of_a_reply_and_says_so() {
    let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
    let api = cluster.api();
    api.set("large", json!("x".repeat(1_000_000))).await;
    let response = api.post("/api/cache/get-batch", &json!(vec!["large"; 40])).await.ok();
    // The limit of 32 MiB has space for 33 values of a million characters.
    assert_eq!((response["found_count"].as_u64(), response["failed_count"].as_u64()), (Some(33), Some(7)));
    let refused = &response["results"][39];
    assert_eq!(refused["error"]["code"], "too_large");
    assert!(refused["error"]["detail"].as_str().is_some_and(|detail| detail.contains("fewer keys")), "{refused}");
}

#[tokio::test]
async fn one_value_above_the_bound_of_a_reply_can_be_read() {
    let router = |router: &mut ringhold_router::Options| {
        (router.limits.value_bytes, router.limits.body_bytes) = (64 << 20, 64 << 20);
        router.request_timeout = Duration::from_secs(60);
    };
    let cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let (api, path, value) = (cluster.api(), "/api/cache/raw/default/large", "x".repeat(33 << 20));
    for is_compressed in [true, false] {
        api.patch("/api/cache/config", &json!({"compression_enabled": is_compressed})).await.ok();
        assert_eq!(api.send(api.request(Method::PUT, path).body(value.clone())).await.status, 204);
        let read = api.get(path).await;
        assert!(read.text == value, "{:.200}", read.text);
    }
}
