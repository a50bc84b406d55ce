//! What nodes tell of themselves: statistics, their releases, how keys are used and how the last hour was, what is written behind, what
//! they hold and fill; and who contributed.

use std::collections::BTreeSet;

use ringhold_model::{
    FeatureLevel, NamespaceId, NodeId,
    config::Backend,
    wire::{
        AnalyticsReply, AnalyticsRequest, BehindReply, BehindRequest, FirstSpaceStats, LeasesReply, Method, MinuteEnd,
        NodeStats, ProgressReply, StatsReply, StatsRequest, Usage, decode,
    },
};
use ringhold_rpc::{CallError, Deadline};

use super::{Cache, Coverage, Failure, dispatch::Told, view::View};

impl Cache {
    /// Statistics of a namespace, or of all.
    pub async fn node_stats(&self, namespace: Option<NamespaceId>, deadline: Deadline) -> Told<NodeStats> {
        // A node of the release before knows only the first form.
        let is_first = self.dispatcher.view.load().state.level == FeatureLevel::V0;
        let ask = |node| async move {
            let request = StatsRequest { namespace };
            if is_first {
                let frame = self.dispatcher.call(node, Method::FirstStats, &request, deadline).await?;
                return Ok(decode::<StatsReply<FirstSpaceStats>>(&frame)?.into_form().stats);
            }
            let frame = self.dispatcher.call(node, Method::Stats, &request, deadline).await?;
            Ok::<_, CallError>(decode::<StatsReply>(&frame)?.stats)
        };
        self.dispatcher.ask_each(ask).await
    }

    /// How keys are used.
    pub async fn node_usage(&self, request: &AnalyticsRequest, deadline: Deadline) -> Told<Usage> {
        let ask = |node| async move {
            let frame = self.dispatcher.call(node, Method::Analytics, request, deadline).await?;
            Ok::<_, CallError>(decode::<AnalyticsReply>(&frame)?.usage)
        };
        self.dispatcher.ask_each(ask).await
    }

    /// How each minute of the last hour ended, as each node tells it. Nodes of the last release do not know the call, and refuse it.
    pub async fn history(&self, request: &AnalyticsRequest, deadline: Deadline) -> Vec<MinuteEnd> {
        let ask = |node| async move {
            let frame = self.dispatcher.call(node, Method::History, request, deadline).await?;
            Ok::<_, CallError>(decode::<Vec<MinuteEnd>>(&frame)?)
        };
        self.dispatcher.ask_each(ask).await.into_iter().filter_map(|(_, ends)| ends).flatten().collect()
    }

    /// Which release each node runs; the last one did not tell.
    pub async fn releases(&self, deadline: Deadline) -> Told<String> {
        let ask = |node| async move { Ok(decode(&self.dispatcher.call(node, Method::Release, &(), deadline).await?)?) };
        self.dispatcher.ask_each(ask).await
    }

    /// What is written behind, or what becomes of it. Each node tells of the ranges that it leads, so it first has to act by this router's view:
    /// nobody would tell of a range that has just changed hands.
    pub async fn node_behind(&self, request: &BehindRequest, deadline: Deadline) -> Told<BehindReply> {
        let view = self.dispatcher.view.load_full();
        // Nothing is written behind before all nodes can do it.
        let (is_first, index) = (view.state.level == FeatureLevel::V0, view.state.applied);
        let ask = |node| async move {
            if is_first {
                return Ok(BehindReply::default());
            }
            self.dispatcher.acts_by(node, index, deadline).await.ok_or(CallError::TimedOut)?;
            let frame = self.dispatcher.call(node, Method::Behind, request, deadline).await?;
            Ok::<_, CallError>(decode(&frame)?)
        };
        self.dispatcher.ask_each(ask).await
    }

    /// What they hold and fill.
    pub async fn progress(&self, deadline: Deadline) -> Told<ProgressReply> {
        self.dispatcher.ask_each(|node| self.dispatcher.progress_of(node, deadline)).await
    }

    /// Who holds a lease, as the leader counts; `None`: no node that answered in time leads.
    pub async fn leases(&self, deadline: Deadline) -> Option<LeasesReply> {
        self.dispatcher.leases(deadline).await
    }

    /// Who told its part, of the nodes that hold ranges or could.
    pub fn contributors<T>(&self, nodes: &[(NodeId, Option<T>)]) -> Coverage {
        Self::contributors_by(&self.dispatcher.view.load(), nodes)
    }

    /// The same by a view from before they were asked: who has led a range since may have told nothing of it.
    pub fn contributors_by<T>(view: &View, nodes: &[(NodeId, Option<T>)]) -> Coverage {
        let silent = nodes.iter().filter(|(_, told)| told.is_none());
        let missing: BTreeSet<NodeId> = silent.map(|(node, _)| *node).collect();
        let is_lost = |primary: Option<NodeId>| primary.is_none_or(|primary| missing.contains(&primary));
        let ranges_lost = view.state.ranges.iter().filter(|record| is_lost(record.primary)).count();
        let (nodes_total, ranges_total) = (nodes.len(), view.ranges());
        Coverage { nodes_total, ranges_total, ranges_done: ranges_total - ranges_lost, missing }
    }

    /// A node that has no such backend: what concerns it would be refused there, or done to nothing.
    pub async fn lacks(&self, backend: Backend, deadline: Deadline) -> Result<Option<NodeId>, Failure> {
        if backend == Backend::Memory {
            return Ok(None);
        }
        self.await_view(deadline).await?;
        let nodes = self.node_stats(None, deadline).await;
        let lacks = |stats: &NodeStats| !stats.backends.iter().any(|state| state.backend == backend);
        Ok(nodes.iter().find(|(_, stats)| stats.as_ref().is_some_and(lacks)).map(|(node, _)| *node))
    }
}
