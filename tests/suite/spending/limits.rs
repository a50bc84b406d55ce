//! Rate limits apply across all routers together.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use ringhold_harness::{
    client::{Api, Response},
    cluster::{Cluster, Options},
};
use serde_json::json;

use super::from_address;

const LIMIT: usize = 1_000;

async fn limited() -> (Cluster, [String; 2]) {
    let router = |router: &mut ringhold_router::Options| {
        router.requests_per_minute = LIMIT as u32;
        // On a slow machine, a router that stops waiting for the shared counter would let more requests through.
        router.counter_wait = Duration::from_secs(30);
    };
    let mut cluster = Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await;
    let other = cluster.start_router().await.base().to_owned();
    let routers = [cluster.api().base().to_owned(), other];
    for base in &routers {
        // A router counts only its own requests until it has a view, for which this request waits.
        Api::new(base).get("/api/cluster").await.ok();
    }
    (cluster, routers)
}

/// Sends `counts` requests to the two routers, and returns how many were admitted.
async fn let_through(routers: [&Api; 2], counts: [usize; 2]) -> usize {
    let total = counts[0] + counts[1];
    // Interleave the requests evenly, so that both routers are busy throughout.
    let requests = (0..total).map(|n| routers[usize::from(n * counts[1] / total != (n + 1) * counts[1] / total)]);
    let sent = stream::iter(requests).map(async |api| api.get("/api/cache/get/k").await.status).buffer_unordered(16);
    let statuses: Vec<u16> = sent.collect().await;
    assert!(statuses.iter().all(|status| matches!(status, 200 | 429)), "{statuses:?}");
    statuses.iter().filter(|status| **status == 200).count()
}

/// Returns a parameter of a rate limit header such as `"requests";r=980;t=59`.
#[track_caller]
fn member(response: &Response, header: &str, name: &str) -> u64 {
    let text = response.header(header).unwrap_or_else(|| panic!("no {header}"));
    let mut members = text.strip_prefix("\"requests\";").expect("the policy's name").split(';');
    let value = members.find_map(|member| member.strip_prefix(name)?.strip_prefix('='));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("{header}: {text}"))
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has loopback addresses besides 127.0.0.1")]
async fn two_routers_let_through_what_one_would_however_the_load_is_spread() {
    let (_cluster, routers) = limited().await;
    for (caller, counts) in [(2, [700, 700]), (3, [1_260, 140]), (4, [0, 1_400])] {
        let [first, other] = routers.each_ref().map(|base| from_address(base, caller));
        let count = let_through([&first, &other], counts).await;
        assert!((LIMIT * 95 / 100..=LIMIT).contains(&count), "{counts:?}: {count}");
        // A rejected request's headers give the limit, the remaining requests and the time to retry.
        let refused = first.get("/api/cache/keys").await;
        let count = if refused.status == 200 { let_through([&first, &other], [40, 40]).await } else { 0 };
        assert!(count <= LIMIT / 50, "what is left of a grant, not {count}");
        let refused = first.get("/api/cache/keys").await;
        refused.refused(429, "rate_limited");
        assert_eq!(member(&refused, "ratelimit-policy", "q"), LIMIT as u64);
        assert_eq!((member(&refused, "ratelimit-policy", "w"), member(&refused, "ratelimit", "r")), (60, 0));
        let wait: u64 = refused.header("retry-after").and_then(|wait| wait.parse().ok()).expect("seconds");
        assert!((1..=60).contains(&wait) && wait == member(&refused, "ratelimit", "t"));
        assert_eq!(first.get("/readyz").await.status, 200, "probes are free");
    }
    let response = from_address(&routers[0], 5).get("/api/cache/keys").await;
    assert_eq!(
        (response.status, member(&response, "ratelimit", "r")),
        (200, LIMIT as u64 - 1),
        "others are none the worse"
    );
}

/// The rate limit counters must stay hidden, because their keys contain the names of callers.
#[tokio::test]
async fn what_the_cluster_counts_for_itself_is_shown_to_nobody() {
    let (_cluster, [base, _]) = limited().await;
    let api = Api::new(base).in_namespace("nobody-wrote-to-it");
    for _ in 0..10 {
        api.get("/api/cache/get/k").await.ok();
    }
    let stats = api.get("/api/cache/stats").await.ok();
    assert_eq!((&stats["statistics"]["total_items"], &stats["raw_stats"]["sets"]), (&json!(0), &json!(0)), "{stats}");
    let hot = api.get("/api/cache/analytics/hot-keys").await.ok();
    assert_eq!(hot["hot_keys"], json!([]), "{hot}");
}

#[tokio::test]
async fn without_the_nodes_requests_are_answered_and_not_held() {
    let (mut cluster, [first, _]) = limited().await;
    cluster.nodes[0].kill();
    let api = Api::new(first);
    let statuses = stream::iter(0..20).map(async |_| api.get("/api/nowhere").await.status).buffer_unordered(20);
    assert!(statuses.all(async |status| status == 404).await, "who counts is away, and the rest is as ever");
}
