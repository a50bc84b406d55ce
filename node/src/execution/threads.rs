//! Runs the work that would block a worker on a few threads, which the namespaces share by time.

use std::{sync::Arc, time::Duration};

use ringhold_model::wire::Fault;
use ringhold_rpc::fair::{Share, Threads};
use tokio::time::Instant;

use super::Executor;
use crate::base::Base;

/// Maximum number of threads that do expensive work at once. The rest of the CPU is left to the workers and to Raft.
pub(crate) const THREADS_MAX: usize = 4;
/// The number of further threads for listings and removals by tag, which therefore never wait for a scan.
pub(crate) const TAG_THREADS_MAX: usize = 3;
/// Maximum number of those threads that one namespace uses for one kind of work.
const LANE_THREADS_MAX: usize = 2;
/// Maximum time that a hanging disk call can delay the node's shutdown.
pub(crate) const END_MAX: Duration = Duration::from_secs(1);

/// The kinds of work. Each has its own queue within a namespace, so that listings delay neither removals nor cursors.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lane {
    /// Expensive operations on single keys, and their responses.
    Operations,
    /// Key listings, counts and surveys.
    Lists,
    /// Pages of scans and exports.
    Pages,
    /// Removals by tag or pattern.
    Removals,
    /// Key listings and counts by a pattern that begins with literal text.
    PrefixLists,
    /// Removals by such a pattern.
    PrefixRemovals,
}

/// Creates the permits of a node.
pub(super) fn new() -> Threads {
    Threads::new(THREADS_MAX, LANE_THREADS_MAX)
}

/// Creates the permits of a node for walks through the tag index.
pub(super) fn for_tags() -> Threads {
    Threads::new(TAG_THREADS_MAX, LANE_THREADS_MAX)
}

/// Runs an expensive part of a single-key request on a blocking thread, once it is its namespace's turn.
pub(crate) async fn off_worker<T: Send + 'static>(
    executor: &Arc<Executor>,
    share: Share,
    work: impl FnOnce(&Base) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let permit = executor.threads.take(share, Lane::Operations as u8).await;
    charged(executor, share, move |base| {
        let _permit = permit;
        work(base)
    })
    .await
}

/// Runs work on a blocking thread without waiting for a permit, and adds its time to the namespace's account.
pub(crate) async fn charged<T: Send + 'static>(
    executor: &Arc<Executor>,
    share: Share,
    work: impl FnOnce(&Base) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let working = executor.clone();
    blocking(executor, move || {
        let start = Instant::now();
        let result = work(&working.base);
        working.accounts.add(&[(share, start.elapsed())]);
        result
    })
    .await
}

/// Runs work on a blocking thread, or inline in a simulation.
pub(crate) async fn blocking<T: Send + 'static>(
    executor: &Executor,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    if executor.is_single_threaded {
        return work();
    }
    // A blocking task fails only on a panic, which has already been reported.
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(Fault::Unknown))
}
