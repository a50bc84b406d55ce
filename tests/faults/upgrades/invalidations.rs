//! Concurrent invalidations by tag and by prefix, which share their calls once the cluster's level allows it.

use futures_util::future::join_all;
use ringhold_harness::client::Api;
use serde_json::{Value, json};

/// Stores four groups of items, invalidates them all at once, and checks that none is left.
pub(super) async fn round(api: &Api, client: usize, round: u64) {
    let groups = [0, 1, 2, 3].map(|group| format!("invalidated:{client}:{round}:{group}"));
    let keys = |group: &String| [0, 1, 2].map(|n| format!("{group}:{n}"));
    let items = |group| keys(group).map(|key| json!({"key": key, "value": 1, "metadata": {"tags": [group]}}));
    let stored = api.post("/api/cache/set-batch", &groups.iter().flat_map(items).collect()).await.ok();
    assert_eq!(stored["failed_count"], 0, "client {client}, round {round}");

    let selector = |at: usize| match at % 2 {
        0 => json!({"tags": [groups[at]]}),
        _ => json!({"pattern": format!("{}:*", groups[at])}),
    };
    let selectors: Vec<Value> = (0..groups.len()).map(selector).collect();
    // Their counts are not checked, because those may be too low while a primary changes.
    for response in join_all(selectors.iter().map(|body| api.post("/api/cache/invalidate", body))).await {
        response.ok();
    }
    let read = api.post("/api/cache/get-batch", &groups.iter().flat_map(keys).collect()).await.ok();
    assert_eq!(read["found_count"], 0, "client {client}, round {round}: {read}");
}
