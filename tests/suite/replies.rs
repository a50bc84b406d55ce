//! The size of a response is limited, however small the request is.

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
