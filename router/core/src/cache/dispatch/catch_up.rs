//! Brings the router's view up to date with the views of the nodes.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use ringhold_model::{
    NodeId,
    wire::{Method, WatchReply, WatchRequest},
};
use ringhold_rpc::Deadline;

use super::{dispatcher::Dispatcher, lease_holders::pause_for_election};
use crate::cache::{Failure, Reason};

impl Dispatcher {
    /// Waits until the router's view is at least as new as that of every node that may have acknowledged a write.
    ///
    /// Call this before concluding that a namespace does not exist. A node acknowledges a write only while it holds a
    /// lease and its view contains the write's namespace. So a namespace that is still unknown after this call has no
    /// acknowledged write.
    ///
    /// The router asks each active node in its view for its applied index, and waits until its own view has reached the
    /// highest. It repeats this for the nodes that the newer view adds. That also finds a primary that the router did
    /// not know, because that primary took its ranges over from a known node, whose view therefore lists it.
    ///
    /// # Errors
    /// Fails if no responding node obtains a lease in time, if a node that may hold a lease does not respond, or if the
    /// newer view does not arrive before the deadline.
    pub(crate) fn catch_up(&self, deadline: Deadline) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let mut asked: BTreeSet<NodeId> = BTreeSet::new();
            loop {
                let view = self.view.load_full();
                let nodes: Vec<NodeId> = view.active_nodes().filter(|node| !asked.contains(node)).collect();
                if nodes.is_empty() && !asked.is_empty() {
                    return Ok(());
                }
                let polled = self
                    .ask_lease_holders(nodes.iter().copied(), |node| self.node_progress(node, deadline), deadline)
                    .await;
                if !polled.missing.is_empty() {
                    return Err(Failure::not_applied(Reason::Unavailable));
                }
                // Nodes that wait for a late member do not respond. The leader has then confirmed that none has a lease.
                let are_all_waiting = polled.responses.is_empty() && !nodes.is_empty();
                if asked.is_empty() && !are_all_waiting && !polled.responses.iter().any(|progress| progress.has_lease) {
                    pause_for_election(Reason::NoLease, deadline).await?;
                    continue;
                }
                let mut newest = polled.responses.iter().map(|progress| progress.view).max().unwrap_or_default();
                if polled.responses.len() < nodes.len() {
                    // Some node did not respond and has no lease now. It may still have acknowledged writes with a newer
                    // view than the other nodes have. Ask the leader, whose view is at least as new as any node's.
                    let Some(applied) = self.leader_applied(view.index(), deadline).await else {
                        // The missing node may have been the leader, in which case a new leader is elected soon.
                        pause_for_election(Reason::NoLeader, deadline).await?;
                        continue;
                    };
                    newest = newest.max(applied);
                }
                asked.extend(nodes);
                if self.view.load().index() < newest && !self.view.at_least(newest, deadline).await {
                    return Err(Failure::not_applied(Reason::DeadlinePassed));
                }
            }
        })
    }

    /// Returns the leader's applied index, or `known` if that is higher. Returns `None` if no leader responds.
    async fn leader_applied(&self, known: u64, deadline: Deadline) -> Option<u64> {
        let leader = self.view.status().leader?;
        let control = self.nodes.control(&self.view.load_full(), leader).ok()?;
        let request = WatchRequest { since: known, timeout_ms: 0 };
        let reply: WatchReply = control.call_typed(Method::Watch, &request, deadline).await.ok()?;
        (reply.status.leader == Some(leader)).then(|| reply.state.map_or(known, |state| state.applied))
    }

    /// Returns a node's applied index and whether the node holds a lease.
    async fn node_progress(&self, node: NodeId, deadline: Deadline) -> Option<NodeProgress> {
        let progress = self.progress_of(node, deadline).await.ok()?;
        Some(NodeProgress { view: progress.view, has_lease: progress.has_lease })
    }
}

#[derive(Clone, Copy, Debug)]
struct NodeProgress {
    view: u64,
    has_lease: bool,
}
