//! Finds out what a restore must know about the cluster that it goes into.

use reqwest::Method;
use ringhold_model::{FeatureLevel, cluster::ClusterState, config::Backend, key::DEFAULT_NAMESPACE};
use serde_json::json;

use super::{
    file::{Space, SpaceSize},
    source::{self, number},
};
use crate::{
    client::{Path, Retrying, Setback},
    failure::Failure,
};

/// The cluster that is restored into.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) state: ClusterState,
    /// The backends that the nodes have, and those among them that do not respond.
    pub(super) backends: Vec<Backend>,
    pub(super) down: Vec<Backend>,
    /// The spaces that hold items, on the backends that respond.
    pub(super) held: Vec<SpaceSize>,
    /// The router's `CACHE_MAX_TTL` in seconds, and its `CACHE_MAX_VALUE_SIZE` in bytes.
    pub(super) max_ttl: u64,
    pub(super) max_value_size: u64,
    pub(super) has_authentication: bool,
}

/// The importance of a backend to a restore, which decides whether the restore waits for it to respond.
#[derive(Clone, Copy, Debug)]
pub(super) enum Importance {
    /// It waits, and then fails.
    Required,
    /// It waits, and then goes on without the backend.
    Wanted,
    /// It goes on at once.
    Unused,
}

pub(super) async fn inspect(api: &Retrying, importance: impl Fn(Backend) -> Importance) -> Result<Target, Failure> {
    let state = formed_state(api).await?;
    if state.level < FeatureLevel::V3 {
        return Err(Failure::failed("a backup can be restored only once all nodes and this router are upgraded"));
    }
    // This waits for all ranges, so that a backend is not blamed for a cluster that is still starting.
    source::count(api, &Space::of_default(Backend::Memory)).await?;
    let (mut counted, mut down) = (Vec::new(), Vec::new());
    for &backend in Backend::ALL {
        let is_down = match importance(backend) {
            _ if backend == Backend::Memory => false,
            Importance::Required => false,
            Importance::Wanted => source::count(api, &Space::of_default(backend)).await.is_err(),
            Importance::Unused => source::is_down(api, backend).await?,
        };
        if is_down { &mut down } else { &mut counted }.push(backend);
    }
    let inventory = source::inventory(api, &state, &counted).await?;
    // Ranges that a restart of the cluster has reset by now are no loss for this restore.
    let state = source::state(api).await?;
    let caller = api.call(Method::GET, DEFAULT_NAMESPACE, &Path::new("/api/whoami"), None).await?;
    let preview = Path::new("/api/cache/import/preview");
    let limits = api.call(Method::POST, DEFAULT_NAMESPACE, &preview, Some(&json!([]))).await?;
    Ok(Target {
        state,
        backends: [inventory.backends, down.clone()].concat(),
        down,
        held: inventory.spaces,
        max_ttl: number(&limits, "max_ttl")?,
        max_value_size: number(&limits, "max_value_size")?,
        has_authentication: caller.field("is_authentication_on")?.get() == "true",
    })
}

/// A cluster that is still forming has no plan, and does not know its feature level yet.
async fn formed_state(api: &Retrying) -> Result<ClusterState, Failure> {
    let mut retries = api.retries();
    loop {
        match source::state(api).await? {
            state if state.plan.is_some() => return Ok(state),
            _ => retries.pause(Setback::Transient(Failure::failed("the cluster is still forming"))).await?,
        }
    }
}
