//! Removes many records at once: by pattern or tag, a whole space, or a namespace. The result reports an incomplete
//! removal, which is safe to retry.

use std::time::Duration;

use futures_util::future::{join, join_all};
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{Caller, Command},
    config::Backend,
    wire::NodeStats,
};
use ringhold_rpc::Deadline;

use crate::{
    cache::{Afterwards, Cache, Coverage, Failure, Filter},
    usage,
};

/// The timeout for collecting the nodes' statistics at the start of a clear.
const STATS_TIMEOUT: Duration = Duration::from_millis(250);
/// The most walks of one removal. It walks again if its fence may have lapsed, as it does in a failover.
const WALKS_MAX: usize = 5;
/// The pattern and tags of a fence that covers all items.
const EVERYTHING: (Option<&str>, &[&str]) = (Some("*"), &[]);

/// The result of a bulk removal.
#[derive(Clone, Debug)]
pub struct Removed {
    /// The number of removed records.
    pub count: u64,
    /// The nodes and ranges that the count covers.
    pub coverage: Coverage,
    /// Whether the removal is complete, so that none of the records can be read any more.
    pub is_done: bool,
    /// Whether the count is estimated from the statistics before the clear.
    pub is_estimate: bool,
}

impl Cache {
    /// Returns the result of a removal that found no records.
    pub fn nothing_removed(&self) -> Removed {
        Removed { count: 0, coverage: self.whole(), is_done: true, is_estimate: false }
    }

    /// Removes the records that match the filter's pattern or carry one of `tags`. The time until `deadline` bounds each
    /// period without progress. Dropping the future ends the removal; see [`Cache::remove_queued`].
    pub async fn remove(&self, filter: Filter<'_>, tags: &[&str], deadline: Deadline) -> Result<Removed, Failure> {
        usage::note_selector(tags, filter.pattern);
        let (dispatcher, timeout, mut all) = (&self.dispatcher, deadline.remaining(), self.nothing_removed());
        for _ in 0..WALKS_MAX {
            let walk = async { dispatcher.remove(filter, tags, Deadline::after(timeout)).await };
            let fenced =
                dispatcher.behind_fence(vec![filter.namespace], (filter.pattern, tags), Deadline::after(timeout), walk);
            let (total, lapsed) = fenced.await;
            let total = total?;
            (all.count, all.coverage) = (all.count + total.count, total.coverage);
            if lapsed.is_empty() || !all.coverage.is_complete() {
                break;
            }
            // A transaction may have moved an item into any range that the walk had passed, so none is confirmed.
            (all.coverage.missing, all.coverage.ranges_done) = (lapsed, 0);
        }
        Ok(Removed { is_done: all.coverage.is_complete(), ..all })
    }

    /// Clears a space, so that no older record can be read. An unreachable node applies the clear before it serves
    /// again. If `caller` is given, the clear is recorded in the audit log.
    pub async fn clear(
        &self,
        filter: Filter<'_>,
        caller: Option<Caller>,
        afterwards: Afterwards,
        deadline: Deadline,
    ) -> Result<Removed, Failure> {
        let stats_deadline = Deadline::after(STATS_TIMEOUT).earlier(deadline);
        let stats = self.node_stats(Some(filter.namespace), stats_deadline);
        let removal = self.dispatcher.remove_all(filter, caller, afterwards, deadline);
        let removal = self.dispatcher.behind_fence(vec![filter.namespace], EVERYTHING, deadline, removal);
        let (before, (cleared, _)) = join(stats, removal).await;
        let cleared = cleared?;
        let (count, is_done) = (cleared.total.count, cleared.is_done());
        let estimate = estimate(&cleared.total.coverage, &cleared.reached, &before, filter).filter(|_| is_done);
        let (count, coverage) = match estimate {
            Some(held) => (held.max(count), cleared.reached),
            None if is_done => (count, cleared.total.coverage),
            None => (count, cleared.reached),
        };
        Ok(Removed { count, coverage, is_done, is_estimate: estimate.is_some() })
    }

    /// Runs `clears`, which clears these namespaces one after another, behind a single fence. No transaction can then
    /// move an item from a namespace that is yet to be cleared into one that has been cleared.
    ///
    /// # Errors
    /// The router could not determine which of the namespaces exist. `clears` has not been started.
    pub async fn clearing_together<T>(
        &self,
        namespaces: &[&str],
        deadline: Deadline,
        clears: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        self.await_view(deadline).await?;
        self.dispatcher.catch_up(deadline).await?;
        let ids = namespaces.iter().filter_map(|name| self.dispatcher.view.load().namespace(name)).collect();
        Ok(self.dispatcher.behind_fence(ids, EVERYTHING, deadline, clears).await.0)
    }

    /// Clears a namespace on all backends, and then proposes `command`, which removes it. If a clear is incomplete, the
    /// namespace is kept.
    pub async fn remove_namespace(
        &self,
        namespace: NamespaceId,
        command: Command,
        deadline: Deadline,
    ) -> Result<Removed, Failure> {
        let mut all = self.nothing_removed();
        // Clearing first frees and counts the records on all nodes. Records that are written in the meantime are
        // dropped with the namespace. Each clear needs several Raft commits, so the clears run concurrently.
        let clear =
            |&backend| self.clear(Filter { namespace, backend, pattern: None }, None, Afterwards::StaySilent, deadline);
        let cleared: Vec<Removed> =
            join_all(Backend::ALL.iter().map(clear)).await.into_iter().collect::<Result<_, _>>()?;
        all.count = cleared.iter().map(|removed| removed.count).sum();
        if let Some(unfinished) = cleared.into_iter().find(|removed| !removed.is_done) {
            return Ok(Removed { count: all.count, ..unfinished });
        }
        // Wait until all nodes have applied the removal. A node that has not would still acknowledge writes from other
        // routers, and later drop those writes with the namespace.
        self.change(command, deadline).await.map(|_| all)
    }
}

/// Estimates the number of cleared records from the statistics `before` the clear. Nodes count records as they free
/// them, which may outlast the request.
///
/// Returns an estimate only if all of these hold:
/// - The exact count is incomplete.
/// - All nodes have applied the clear.
/// - `before` includes every node that has not finished counting.
fn estimate(
    counted: &Coverage,
    reached: &Coverage,
    before: &[(NodeId, Option<NodeStats>)],
    filter: Filter<'_>,
) -> Option<u64> {
    let reported = || before.iter().filter_map(|(node, stats)| Some((node, stats.as_ref()?)));
    let is_reported = counted.missing.iter().all(|missing| reported().any(|(node, _)| node == missing));
    let spaces = reported().flat_map(|(_, stats)| &stats.spaces);
    let cleared = spaces.filter(|space| space.namespace == filter.namespace && space.backend == filter.backend);
    (!counted.is_complete() && reached.is_complete() && is_reported).then(|| cleared.map(|space| space.items).sum())
}

#[cfg(test)]
mod tests {
    use ringhold_model::{Incarnation, wire::SpaceStats};

    use super::*;

    #[test]
    fn an_unfinished_count_is_estimated_from_earlier_statistics() {
        let filter = Filter { namespace: NamespaceId(1), backend: Backend::Memory, pattern: None };
        let stats = |items| {
            let space = SpaceStats { items, ..SpaceStats::empty(filter.namespace, filter.backend) };
            Some(NodeStats {
                node: NodeId(1),
                incarnation: Incarnation(1),
                uptime_ms: 0,
                primary_ranges: 4,
                total_bytes: 0,
                total_records: items,
                rss_bytes: 0,
                latency_us: None,
                spaces: vec![space],
                backends: Vec::new(),
            })
        };
        let coverage = |ranges_done, missing: &[u64]| Coverage {
            nodes_total: 2,
            ranges_total: 8,
            ranges_done,
            missing: missing.iter().copied().map(NodeId).collect(),
        };
        let before = [(NodeId(1), stats(600)), (NodeId(2), stats(400))];
        let about = |counted, reached, before: &[_]| estimate(&counted, &reached, before, filter);
        assert_eq!(about(coverage(4, &[2]), coverage(8, &[]), &before), Some(1_000));
        assert_eq!(about(coverage(8, &[]), coverage(8, &[]), &before), None, "it is known");
        let silent = [(NodeId(1), stats(600)), (NodeId(2), None)];
        assert_eq!(about(coverage(4, &[2]), coverage(8, &[]), &silent), None, "nobody knows what the other held");
        assert_eq!(about(coverage(4, &[2]), coverage(4, &[]), &before), None, "ranges without an owner did nothing");
    }
}
