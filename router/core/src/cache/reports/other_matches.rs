//! Finds the backends in which a clear or an export leaves matching items out.
//!
//! Only the nodes' indexes are read. The caller runs the search beside its own work, so a namespace that uses one backend
//! waits for no further round trip.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use ringhold_model::{
    config::Backend,
    wire::{Method, SpaceStats, StatsReply, StatsRequest, decode},
};
use ringhold_rpc::Deadline;

use crate::cache::{Cache, Filter, Observer};

/// The longest wait for each of the two steps: finding the backends in use, and searching them.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);

impl Cache {
    /// Returns the backends other than the filter's that have items which match its pattern. It never fails: a backend
    /// with items that cannot be searched in time is included.
    pub async fn other_backends_matching(&self, filter: Filter<'_>) -> Vec<Backend> {
        let search = async |backend| {
            let deadline = Deadline::after(STEP_TIMEOUT);
            let walk = self.dispatcher.uncounted_keys(Filter { backend, ..filter }, 1, deadline);
            // A walk would continue past its deadline for as long as it advances, and count as the caller's progress.
            let found = tokio::time::timeout_at(deadline.instant(), Observer::default().watch(walk)).await;
            let has_none = matches!(found, Ok(Ok(found)) if found.keys.is_empty() && found.coverage.is_complete());
            (!has_none).then_some(backend)
        };
        join_all(self.other_backends_in_use(filter).await.into_iter().map(search)).await.into_iter().flatten().collect()
    }

    async fn other_backends_in_use(&self, filter: Filter<'_>) -> BTreeSet<Backend> {
        let (deadline, request) = (Deadline::after(STEP_TIMEOUT), &StatsRequest { namespace: Some(filter.namespace) });
        // A node without primaries may have been down for long, and would delay every request.
        let primaries: Vec<_> = self.dispatcher.view.load().primaries().keys().copied().collect();
        let ask = async |node| {
            let frame = self.dispatcher.call(node, Method::Stats, request, deadline).await.ok()?;
            decode::<StatsReply>(&frame).ok()
        };
        let spaces =
            join_all(primaries.into_iter().map(ask)).await.into_iter().flatten().flat_map(|reply| reply.stats.spaces);
        // Replicas count, because they stand in for a primary that has not responded.
        let is_other = |space: &SpaceStats| space.backend != filter.backend && space.items + space.copy_items > 0;
        spaces.filter(is_other).map(|space| space.backend).collect()
    }
}
