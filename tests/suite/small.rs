//! Fixtures for single-node clusters with low limits.

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
};
use ringhold_model::config::{Backend, CacheConfig};
use ringhold_node::backend::Settings;

/// Starts a single node that holds at most `max_items` items.
pub(crate) async fn small(max_items: u64) -> (Cluster, Api) {
    let config = CacheConfig { max_items, ..CacheConfig::default() };
    let cluster = Cluster::start_with(Options { nodes: 1, config, ..Options::default() }).await;
    let api = cluster.api();
    (cluster, api)
}

/// Returns the options for a single node with the `file` backend, which is also its write-through store.
pub(crate) fn with_files() -> Options {
    let backends = Settings { file: Some("files".into()), write_store: Backend::File, ..Settings::default() };
    Options { nodes: 1, backends, ..Options::default() }
}

/// Returns all keys of the client's namespace, in order.
pub(crate) async fn keys(api: &Api) -> Vec<String> {
    let listed = api.get("/api/cache/keys?limit=1000").await.ok();
    listed["keys"].as_array().expect("a list").iter().map(|row| row["key"].as_str().expect("a key").into()).collect()
}
