//! Invalidations by tag and by prefix, whose calls change once the cluster's level allows it.

use std::time::Instant;

use ringhold_harness::client::Api;
use serde_json::json;

/// The pause after a round, as a multiple of its duration. An invalidation is so expensive for an old, unoptimised
/// router that an unpaced client overloads it, and it then sheds requests as designed.
const PAUSE_FACTOR: u32 = 3;

/// Stores two groups of items, invalidates one by tag and one by prefix, and checks that no item is left.
pub(super) async fn round(api: &Api, client: usize, round: u64) {
    let start = Instant::now();
    let groups = [0, 1].map(|group| format!("invalidated:{client}:{round}:{group}"));
    let keys = |group: &String| [0, 1, 2].map(|n| format!("{group}:{n}"));
    let items = |group| keys(group).map(|key| json!({"key": key, "value": 1, "metadata": {"tags": [group]}}));
    let stored = api.post("/api/cache/set-batch", &groups.iter().flat_map(items).collect()).await.ok();
    assert_eq!(stored["failed_count"], 0, "client {client}, round {round}");

    // Their counts are not checked, because those may be too low while a primary changes.
    for selector in [json!({"tags": [groups[0]]}), json!({"pattern": format!("{}:*", groups[1])})] {
        api.post("/api/cache/invalidate", &selector).await.ok();
    }
    let read = api.post("/api/cache/get-batch", &groups.iter().flat_map(keys).collect()).await.ok();
    assert_eq!(read["found_count"], 0, "client {client}, round {round}: {read}");
    tokio::time::sleep(start.elapsed() * PAUSE_FACTOR).await;
}
