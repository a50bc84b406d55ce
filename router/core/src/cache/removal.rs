//! Removes many records at once. What could not be done is part of the answer: repeating it is safe.

use std::time::Duration;

use futures_util::future::{join, join_all};
use ringhold_model::{
    NamespaceId, NodeId,
    cluster::{Caller, Command},
    config::Backend,
    wire::NodeStats,
};
use ringhold_rpc::Deadline;

use super::{Afterwards, Cache, Coverage, Failure, Filter};

/// Longest wait for the figures from before a clear.
const FIGURES_WAIT: Duration = Duration::from_millis(250);
/// The pattern and the tags of a clear's fence.
const EVERYTHING: (Option<&str>, &[&str]) = (Some("*"), &[]);

/// What was removed.
#[derive(Debug)]
pub struct Removed {
    /// So many records.
    pub count: u64,
    /// Of which nodes and ranges that is known.
    pub coverage: Coverage,
    /// Nobody can read any of it.
    pub is_done: bool,
    /// The count is what was there before.
    pub is_estimate: bool,
}

impl Cache {
    /// Nothing, because nothing was there.
    pub fn nothing_removed(&self) -> Removed {
        Removed { count: 0, coverage: self.whole(), is_done: true, is_estimate: false }
    }

    /// Removes what matches the filter's pattern or carries one of `tags`.
    pub async fn remove(&self, filter: Filter<'_>, tags: &[&str], deadline: Deadline) -> Result<Removed, Failure> {
        let removal = self.dispatcher.remove(filter, tags, deadline);
        let total = self.dispatcher.behind_fence(with_holds(filter), (filter.pattern, tags), deadline, removal).await?;
        let is_done = total.coverage.is_complete();
        Ok(Removed { count: total.count, coverage: total.coverage, is_done, is_estimate: false })
    }

    /// Clears a namespace and backend, so that nobody can read anything older. A node that cannot be reached acts by it before it serves
    /// again. With `caller` it is noted in the audit log.
    pub async fn clear(
        &self,
        filter: Filter<'_>,
        caller: Option<Caller>,
        afterwards: Afterwards,
        deadline: Deadline,
    ) -> Result<Removed, Failure> {
        let figures_deadline = Deadline::after(FIGURES_WAIT).earlier(deadline);
        let figures = self.node_stats(Some(filter.namespace), figures_deadline);
        let removal = self.dispatcher.remove_all(filter, caller, afterwards, deadline);
        let removal = self.dispatcher.behind_fence(with_holds(filter), EVERYTHING, deadline, removal);
        let (before, cleared) = join(figures, removal).await;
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

    /// Runs `clears`, which clears these namespaces one after another, so that no transaction can move an item from one that is still to be
    /// cleared to one that has been.
    ///
    /// # Errors
    /// The router could not find out which of the namespaces exist, and `clears` has not been started.
    pub async fn clearing_together<T>(
        &self,
        namespaces: &[&str],
        deadline: Deadline,
        clears: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        self.await_view(deadline).await?;
        self.dispatcher.catch_up(deadline).await?;
        let ids = namespaces.iter().filter_map(|name| self.dispatcher.view.load().namespace(name)).collect();
        Ok(self.dispatcher.behind_fence(ids, EVERYTHING, deadline, clears).await)
    }

    /// Removes a namespace with all it holds, by the command that `command` makes. Where it could not be cleared everywhere it stays.
    pub async fn remove_namespace(
        &self,
        namespace: NamespaceId,
        command: Command,
        deadline: Deadline,
    ) -> Result<Removed, Failure> {
        let mut all = self.nothing_removed();
        // Cleared first: that frees what it holds everywhere and counts it. What is written meanwhile goes with the namespace.
        // Each clear takes two commits, so they run together.
        let clear =
            |&backend| self.clear(Filter { namespace, backend, pattern: None }, None, Afterwards::StaySilent, deadline);
        let cleared: Vec<Removed> =
            join_all(Backend::ALL.iter().map(clear)).await.into_iter().collect::<Result<_, _>>()?;
        all.count = cleared.iter().map(|removed| removed.count).sum();
        if let Some(unfinished) = cleared.into_iter().find(|removed| !removed.is_done) {
            return Ok(Removed { count: all.count, ..unfinished });
        }
        // A node that has not heard of it yet would still acknowledge writes of other routers, and then drop them.
        self.change(command, deadline).await.map(|_| all)
    }
}

/// The filter's namespace, if transactions can hold keys in its backend.
fn with_holds(filter: Filter<'_>) -> Vec<NamespaceId> {
    if filter.backend == Backend::Memory { vec![filter.namespace] } else { Vec::new() }
}

/// Freeing what was cleared may take longer than the caller waits, and is counted only as it is done. Where all nodes act by the clear,
/// and those that have not counted told what they held `before`, that is about how much it was.
fn estimate(
    counted: &Coverage,
    reached: &Coverage,
    before: &[(NodeId, Option<NodeStats>)],
    filter: Filter<'_>,
) -> Option<u64> {
    let told = || before.iter().filter_map(|(node, stats)| Some((node, stats.as_ref()?)));
    let is_told = counted.missing.iter().all(|missing| told().any(|(node, _)| node == missing));
    let spaces = told().flat_map(|(_, stats)| &stats.spaces);
    let cleared = spaces.filter(|space| space.namespace == filter.namespace && space.backend == filter.backend);
    (!counted.is_complete() && reached.is_complete() && is_told).then(|| cleared.map(|space| space.items).sum())
}

#[cfg(test)]
mod tests {
    use ringhold_model::{Incarnation, wire::SpaceStats};

    use super::*;

    #[test]
    fn what_is_not_counted_yet_is_told_from_the_figures_of_before() {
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
