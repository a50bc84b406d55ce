//! Queries a running cluster for its replicated state and for the number of items in each namespace and backend.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use ringhold_model::{cluster::ClusterState, config::Backend, key::DEFAULT_NAMESPACE, wire::BackendState};

use super::file::{Space, SpaceSize};
use crate::{
    client::{ApiResponse, AttemptError, Path, Retrying, gap},
    failure::Failure,
    fields::Fields,
};

/// A cluster's backends and the sizes of its spaces.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The backends that are configured on the nodes.
    pub(super) backends: Vec<Backend>,
    /// The spaces that hold items, those in memory first.
    pub(super) spaces: Vec<SpaceSize>,
}

pub(super) async fn state(api: &Retrying) -> Result<ClusterState, Failure> {
    let response = api.call(Method::GET, DEFAULT_NAMESPACE, &Path::new("/api/cluster/backup"), None).await?;
    let saved = STANDARD.decode(response.fields().text("state").unwrap_or_default()).map_err(anyhow::Error::new)?;
    Ok(ClusterState::from_saved(&saved).map_err(anyhow::Error::new)?)
}

/// Fails if a range was reset, and so lost its items, between two cluster states, or if the states belong to different
/// clusters. An export cannot detect this loss itself, because it reports a reset range as complete.
pub(super) fn check_no_loss(before: &ClusterState, after: &ClusterState) -> Result<(), Failure> {
    let reset = before.ranges.iter().zip(&after.ranges).filter(|(then, now)| then.resets != now.resets).count();
    match reset {
        _ if before.cluster != after.cluster => Err(Failure::failed("the URL leads to another cluster by now")),
        0 => Ok(()),
        _ => Err(Failure::failed(format!(
            "{reset} of {} ranges lost all their replicas meanwhile; see `ringhold cluster status`",
            after.ranges.len()
        ))),
    }
}

/// Returns all spaces that hold items.
pub(in crate::commands) async fn spaces(api: &Retrying) -> Result<Vec<Space>, Failure> {
    let inventory = inventory(api, &state(api).await?, Backend::ALL).await?;
    Ok(inventory.spaces.into_iter().map(|size| size.space).collect())
}

/// Counts the items of every namespace on these backends.
pub(super) async fn inventory(api: &Retrying, state: &ClusterState, wanted: &[Backend]) -> Result<Inventory, Failure> {
    let mut inventory = Inventory { backends: wanted.to_vec(), spaces: Vec::new() };
    for namespace in state.namespaces.values().map(|namespace| &namespace.name) {
        // Take only the memory sizes from the statistics, and count the items separately. While a backend's index is
        // being rebuilt, the statistics omit the rows that have not been found yet.
        let usage = api.call(Method::GET, namespace, &Path::new("/api/cache/analytics/backends"), None).await?;
        let usage = usage.list("backends")?;
        for &backend in wanted {
            let row = usage.iter().find(|row| row.text("backend").as_deref() == Some(backend.as_str()));
            let figure = |name| row.and_then(|row| row.number(name)).unwrap_or(0);
            let space = Space { backend, namespace: namespace.clone() };
            let counted = if inventory.backends.contains(&backend) { count(api, &space).await? } else { None };
            match counted {
                None if figure("total_items") > 0 => {
                    return Err(Failure::failed(format!("{space} has items, but some nodes lack that backend")));
                }
                None => inventory.backends.retain(|other| *other != backend),
                Some(0) => {}
                Some(items) => inventory.spaces.push(SpaceSize { space, items, memory: figure("total_memory_usage") }),
            }
        }
    }
    inventory.spaces.sort_by(|one, other| one.space.cmp(&other.space));
    Ok(inventory)
}

/// Counts the items of a space in all ranges. Returns `None` if its backend is not configured.
pub(super) async fn count(api: &Retrying, space: &Space) -> Result<Option<u64>, Failure> {
    let mut retries = api.retries();
    loop {
        match first_page(api, space).await {
            Ok(response) => return number(&response, "total_keys").map(Some),
            Err(AttemptError::Unconfigured(_)) => return Ok(None),
            Err(attempt_error) => retries.pause(attempt_error).await.map_err(|failure| failure.about(space))?,
        }
    }
}

/// Returns whether a backend is configured but cannot list its items. Does not wait for it to recover.
pub(crate) async fn is_down(api: &Retrying, backend: Backend) -> Result<bool, Failure> {
    let (space, mut retries) = (Space::of_default(backend), api.retries());
    loop {
        match first_page(api, &space).await {
            Ok(_) | Err(AttemptError::Unconfigured(_)) => return Ok(false),
            Err(AttemptError::Transient(_)) => return Ok(true),
            Err(attempt_error) => retries.pause(attempt_error).await?,
        }
    }
}

/// Waits until the health report shows no trouble with a backend. Returns false if it keeps showing some.
pub(super) async fn becomes_healthy(api: &Retrying, state: &ClusterState, backend: Backend) -> Result<bool, Failure> {
    let mut retries = api.retries();
    // The database may be SQLite, whose trouble concerns just one node's disk.
    let names_all_primaries = |detail: &str| {
        state.ranges.iter().filter_map(|record| record.primary).all(|node| detail.contains(&format!("node {node}: ")))
    };
    let has_failed = |check: &Fields<'_>| {
        let (detail, is_ok) =
            (check.text("detail").unwrap_or_default(), check.get("ok").is_none_or(|ok| ok.get() != "false"));
        // The check of a server that was never used passes while that is down.
        let is_down = detail.contains(BackendState::UNNEEDED)
            || (!is_ok && (backend != Backend::Database || names_all_primaries(&detail)));
        check.text("name").as_deref() == Some(backend.as_str()) && is_down
    };
    while api
        .call(Method::GET, DEFAULT_NAMESPACE, &Path::new("/health"), None)
        .await?
        .list("checks")?
        .iter()
        .any(has_failed)
    {
        if retries.pause(AttemptError::Transient(Failure::failed("the backend is down"))).await.is_err() {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn first_page(api: &Retrying, space: &Space) -> Result<ApiResponse, AttemptError> {
    let path = Path::new("/api/cache/keys?cursor=&limit=1").query("backend", Some(space.backend));
    let response = api.attempt(api.request(Method::GET, &space.namespace, &path)).await?;
    check_coverage(&response.fields())?;
    Ok(response)
}

/// Rejects a response to which not every range has contributed.
pub(in crate::commands) fn check_coverage(fields: &Fields<'_>) -> Result<(), AttemptError> {
    let Some(coverage) = gap(fields) else { return Ok(()) };
    let message = format!("the items are incomplete: only {coverage} answered; see `ringhold cluster status`");
    Err(AttemptError::Transient(Failure::failed(message)))
}

/// Returns a required numeric field of a response.
pub(super) fn number(response: &ApiResponse, name: &str) -> Result<u64, Failure> {
    response.field(name)?.get().parse().map_err(|_| Failure::failed(format!("{name} in the response is not a number")))
}
