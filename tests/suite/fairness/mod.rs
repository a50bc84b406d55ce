//! Tests that tenants share a cluster fairly. These tests count and never compare times; `benches/fairness` measures.

mod charging;
mod memory;
mod overload;
mod time;
mod transfers;

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    resp::Client,
};
use ringhold_model::FeatureLevel;
use serde_json::json;

use crate::{
    access::{admin, made, require_credentials},
    redis::login::Login,
};

/// Starts one node and a router with one worker, whose clients may hold `MEMORY` bytes.
async fn cluster<const MEMORY: usize>() -> Cluster {
    cluster_with_timeout::<MEMORY, { ringhold_harness::wait::TIMEOUT.as_secs() }>().await
}

async fn cluster_with_timeout<const MEMORY: usize, const SECONDS: u64>() -> Cluster {
    cluster_at::<MEMORY, SECONDS>(FeatureLevel::CURRENT).await
}

async fn cluster_at<const MEMORY: usize, const SECONDS: u64>(level: FeatureLevel) -> Cluster {
    let router = |router: &mut ringhold_router::Options| {
        require_credentials(router);
        (router.workers, router.memory_bytes) = (1, MEMORY);
        router.request_timeout = std::time::Duration::from_secs(SECONDS);
    };
    let config = ringhold_model::config::CacheConfig { max_memory: 0, max_items: 0, ..Default::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, router, config, level, ..Options::default() }).await;
    Client::admin(&cluster).await;
    cluster
}

/// A team with a namespace of its own.
struct Tenant {
    key: String,
    api: Api,
    redis: Client,
}

async fn tenant(cluster: &Cluster, namespace: &str) -> Tenant {
    let (_, key) = made(&admin(cluster), json!({"scopes": ["read", "write"], "namespaces": [namespace]})).await;
    let mut redis = Client::logged_in(cluster, &key).await;
    assert_eq!(redis.call("SET first 1").await, "OK");
    Tenant { api: cluster.api().with_key(&key).in_namespace(namespace), key, redis }
}

/// Returns the values of some of the router's metrics for the namespace `team`.
async fn figures<const N: usize>(cluster: &Cluster, names: [&str; N]) -> [usize; N] {
    let response = admin(cluster).request(reqwest::Method::GET, "/metrics").send().await.expect("the router responds");
    let text = response.text().await.expect("the metrics are text");
    names.map(|name| {
        let series = format!("ringhold_router_namespace_{name}{{namespace=\"team\"}} ");
        text.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap_or(0)
    })
}
