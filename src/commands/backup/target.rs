//! Inspects the target cluster of a restore.

use std::collections::BTreeSet;

use reqwest::Method;
use ringhold_model::{cluster::ClusterState, config::Backend, key::DEFAULT_NAMESPACE};
use serde_json::json;

use super::{
    file::{Space, SpaceSize},
    source::{self, number},
};
use crate::{
    client::{AttemptError, Path, Retrying},
    failure::Failure,
};

/// The state, contents and limits of the target cluster.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) state: ClusterState,
    /// The backends that are configured on the nodes, and those among them that do not respond.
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
    /// The restore waits for the backend, and fails if it stays down.
    Required,
    /// The restore waits for the backend, and continues without it if it stays down.
    Wanted,
    /// The restore does not wait for the backend.
    Unused,
}

/// Inspects the cluster for a restore that has items on the `needed` backends.
pub(super) async fn inspect(
    api: &Retrying,
    needed: &BTreeSet<Backend>,
    importance: impl Fn(Backend) -> Importance,
) -> Result<Target, Failure> {
    let state = formed_state(api).await?;
    if state.has_covering_fields() && !takes_covering_fields(api).await? {
        return Err(Failure::failed("a backup can be restored only once this router is upgraded"));
    }
    // Count the items in memory first, which waits until all ranges are served. Otherwise a backend would appear to be
    // down while the cluster is still starting.
    source::count(api, &Space::of_default(Backend::Memory)).await?;
    let (mut counted, mut down) = (Vec::new(), Vec::new());
    for &backend in Backend::ALL {
        let is_down = match importance(backend) {
            _ if backend == Backend::Memory => false,
            // A listing does not ask a server that was never used.
            _ if needed.contains(&backend)
                && backend != Backend::File
                && !source::becomes_healthy(api, &state, backend).await? =>
            {
                true
            }
            Importance::Required => false,
            Importance::Wanted => source::count(api, &Space::of_default(backend)).await.is_err(),
            Importance::Unused => source::is_down(api, backend).await?,
        };
        if is_down { &mut down } else { &mut counted }.push(backend);
    }
    let inventory = source::inventory(api, &state, &counted).await?;
    // Read the state again, so that ranges reset by an earlier cluster restart do not count as lost during this
    // restore.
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

/// Returns whether the router knows the fields that cover all backends. One of release 0.6.0 does not, even if the nodes do.
async fn takes_covering_fields(api: &Retrying) -> Result<bool, Failure> {
    let export =
        api.call(Method::GET, DEFAULT_NAMESPACE, &Path::new("/api/config").query("format", Some("json")), None).await?;
    let document = export.fields().text("document").unwrap_or_default();
    let document: serde_json::Value = serde_json::from_str(&document).map_err(anyhow::Error::new)?;
    Ok(!document["namespaces"][DEFAULT_NAMESPACE]["max_items"].is_null())
}

/// Waits until the cluster has formed, and returns its state. Before that, it has no plan and does not know its feature
/// level.
async fn formed_state(api: &Retrying) -> Result<ClusterState, Failure> {
    let mut retries = api.retries();
    loop {
        match source::state(api).await? {
            state if state.plan.is_some() => return Ok(state),
            _ => retries.pause(AttemptError::Transient(Failure::failed("the cluster is still forming"))).await?,
        }
    }
}
