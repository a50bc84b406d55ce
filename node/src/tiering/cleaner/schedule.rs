//! Decides when the stores are swept: periodically, after a namespace was deleted, and when a request waits for it.

use std::time::Duration;

use ringhold_model::{
    cluster::{ClusterState, Field, Owner},
    config::Backend,
};
use ringhold_rpc::Backoff;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until},
};

use super::{
    PAUSE,
    pass::{Cause, Pass},
};
use crate::tiering::{Store, Tiering};

/// Bounds of the delay before a store that may have rows of a deleted namespace is swept again.
const FOLLOW_UP_MIN: Duration = Duration::from_secs(5);
const FOLLOW_UP_MAX: Duration = Duration::from_secs(300);

/// Sweeps the stores for orphaned rows, which remain when a node fails in the middle of a write, a removal is lost, or
/// a namespace is deleted.
pub(super) async fn run(tiering: &Tiering) {
    // The first state that the engine applies includes this incarnation's start, and so every namespace on its disks.
    tiering.base.wait_until_applied(1).await;
    let deleted = Notify::new();
    tokio::join!(watch_namespaces(tiering, &deleted), sweep_when_due(tiering, &deleted));
}

async fn watch_namespaces(tiering: &Tiering, deleted: &Notify) {
    let (mut applied, mut before) = (tiering.base.applied_index(), tiering.base.control.state());
    while applied.changed().await.is_ok() {
        let state = tiering.base.control.state();
        if before.namespaces.keys().any(|namespace| !state.namespaces.contains_key(namespace)) {
            deleted.notify_one();
        }
        before = state;
    }
}

async fn sweep_when_due(tiering: &Tiering, deleted: &Notify) {
    let stores = tiering.stores.all().chain(&tiering.stores.journal);
    let all: Vec<&Store> = stores.filter(|store| store.outlives_nodes()).collect();
    // The node's own disks are swept soon after startup, because it may have missed deletions while it was down.
    let mut unfinished: Vec<&Store> = tiering.stores.disks().collect();
    let (mut routine_at, mut follow_up_at) =
        (Instant::now() + interval(&tiering.base.control.state()), Instant::now() + FOLLOW_UP_MIN);
    let mut backoff = Backoff::new(FOLLOW_UP_MIN, FOLLOW_UP_MAX);
    loop {
        sleep(PAUSE).await;
        tokio::select! {
            () = sleep_until(routine_at) => {
                sweep(tiering, &all, Cause::Routine).await;
                routine_at = Instant::now() + interval(&tiering.base.control.state());
            }
            () = tiering.stores.sweep.notified() => drop(sweep(tiering, &all, Cause::Routine).await),
            () = deleted.notified() => {
                let was_finished = unfinished.is_empty();
                unfinished = sweep(tiering, &all, Cause::Deletion).await;
                let soon = Instant::now() + FOLLOW_UP_MIN;
                follow_up_at = if was_finished { soon } else { follow_up_at.min(soon) };
                backoff = Backoff::new(FOLLOW_UP_MIN, FOLLOW_UP_MAX);
            }
            () = sleep_until(follow_up_at), if !unfinished.is_empty() => {
                unfinished = sweep(tiering, &unfinished, Cause::Routine).await;
                follow_up_at = Instant::now() + backoff.pause();
            }
            // A shorter interval takes effect without waiting for the end of the longer one.
            () = sleep(FOLLOW_UP_MIN) => {}
        }
        routine_at = routine_at.min(Instant::now() + interval(&tiering.base.control.state()));
    }
}

/// Returns the pause between two routine sweeps.
fn interval(state: &ClusterState) -> Duration {
    // The built-in interval of the other backends must not override a longer one of the default backend.
    let is_chosen = |&(id, backend): &(_, _)| {
        (state.unused_backends.is_empty() && !state.has_covering_fields())
            || backend == state.default_backend.unwrap_or(Backend::Memory)
            || state.own_value(Owner::Space(id, backend), Field::CleanupInterval).is_some()
    };
    let chosen = state.configs.iter().filter(|(space, _)| is_chosen(space));
    let seconds = chosen.map(|(_, record)| record.config.cleanup_interval).min();
    Duration::from_secs(seconds.unwrap_or(300).clamp(1, u32::MAX.into()))
}

/// Makes one pass over each store, and returns those in which some rows were left unchecked.
async fn sweep<'a>(tiering: &Tiering, stores: &[&'a Store], cause: Cause) -> Vec<&'a Store> {
    let (began, mut removed, mut unfinished) = (Instant::now(), 0, Vec::new());
    for &store in stores {
        if !Pass::new(tiering, store, cause).run(&mut removed).await {
            unfinished.push(store);
        }
    }
    if removed > 0 {
        let elapsed_ms = began.elapsed().as_millis() as u64;
        tracing::info!(removed, elapsed_ms, "removed orphaned rows from the backend");
    }
    unfinished
}

#[cfg(test)]
mod tests {
    use ringhold_model::{
        NamespaceId,
        cluster::{ConfigRecord, Namespace},
        config::CacheConfig,
        key::DEFAULT_NAMESPACE,
    };

    use super::*;

    #[test]
    fn a_new_cluster_ignores_the_built_in_interval_of_its_other_backends() {
        for (is_new, of_redis, expected) in [(false, 300, 300), (true, 300, 9_000), (true, 60, 60)] {
            let (mut state, id) = (ClusterState::default(), NamespaceId(1));
            let (generations, silent, quota) = Default::default();
            state.namespaces.insert(id, Namespace { name: DEFAULT_NAMESPACE.into(), generations, silent, quota });
            for (backend, cleanup_interval) in [(Backend::Memory, 9_000), (Backend::Redis, of_redis)] {
                let config = CacheConfig { backend, cleanup_interval, ..CacheConfig::default() };
                state.configs.insert((id, backend), ConfigRecord { config, version: 1 });
            }
            state.unused_backends.extend(is_new.then_some(Backend::File));
            assert_eq!(interval(&state).as_secs(), expected, "new: {is_new}");
        }
    }
}
