//! Proposes changes of the cluster state through any node, and waits until the nodes have applied them.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures_util::future::BoxFuture;
use ringhold_model::{
    NodeId, RouterId,
    cluster::{Command, Proposal, Rejection, Reply, RequestId},
    fail_point::FailPoint,
    wire::{BarrierReply, BarrierRequest, Fault, Method, ProposeReply, ProposeRequest},
};
use ringhold_rpc::{Backoff, CallError, Deadline};

use super::{coverage::Coverage, dispatcher::Dispatcher};
use crate::cache::{Failure, Reason};

/// The timeout of one attempt at one node.
const ATTEMPT_WAIT: Duration = Duration::from_millis(1_500);

/// The longest wait for the cluster's feature level to rise. It rises shortly after the last node is upgraded, or after
/// the first node of a new cluster starts.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);

/// Allocates the ids of this worker's proposals.
#[derive(Debug)]
pub(crate) struct Proposals {
    proposer: u64,
    next: AtomicU64,
}

impl Proposals {
    /// Creates an allocator whose ids start with the worker's random id.
    pub(crate) fn new(router: RouterId) -> Self {
        Self { proposer: router.0, next: AtomicU64::new(1) }
    }

    fn name(&self) -> RequestId {
        RequestId { proposer: self.proposer, n: self.next.fetch_add(1, Ordering::Relaxed) }
    }
}

impl Dispatcher {
    /// Proposes a command, trying one node after another until the deadline. The attempts share one proposal id, so the
    /// command is applied at most once. Returns the log index and the state machine's response, after waiting for the
    /// router's view to reach that index.
    pub(crate) fn propose(&self, command: Command, deadline: Deadline) -> BoxFuture<'_, Result<(u64, Reply), Failure>> {
        Box::pin(async move {
            let proposal = Proposal { request: self.proposals.name(), command };
            let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(250));
            let (mut asked, give_up_at) = (false, Deadline::after(LEVEL_TIMEOUT).earlier(deadline));
            loop {
                let view = self.view.load_full();
                let mut candidates = self.view.nodes_to_try(0);
                // Any node forwards a proposal, so no time is spent on machines that may be switched off.
                if let Some(responding @ 1..) = candidates.iter().position(|node| self.view.probes().is_failing(*node))
                {
                    candidates.truncate(responding);
                }
                if let Some(leader) = self.view.status().leader {
                    candidates.sort_by_key(|node| *node != leader);
                }
                // Check the level here, because a leader that cannot decode the command could not report that it needs an
                // upgrade.
                if !candidates.is_empty() && proposal.command.level() > view.state.level {
                    if give_up_at.has_passed() {
                        return Err(Failure::not_applied(Reason::Refused(Fault::Rejected(Rejection::NeedsUpgrade))));
                    }
                    tokio::time::sleep(backoff.pause()).await;
                    continue;
                }
                for node in candidates {
                    let attempt = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
                    match self.propose_at(node, &proposal, attempt).await {
                        Ok(ProposeReply { index, outcome: Ok(reply) }) => {
                            self.view.at_least(index, deadline).await;
                            return Ok((index, reply));
                        }
                        Ok(ProposeReply { index, outcome: Err(Fault::Rejected(rejection)) }) => {
                            // A rejected proposal is a log entry too. Wait for the view to include it, so that the caller
                            // finds the rejection when it next reads the audit log.
                            self.view.at_least(index, deadline).await;
                            return Err(Failure::not_applied(Reason::Refused(Fault::Rejected(rejection))));
                        }
                        Ok(_) => asked = true,
                        Err(error) => asked |= !error.is_surely_not_executed(),
                    }
                    if deadline.has_passed() {
                        break;
                    }
                }
                if deadline.has_passed() {
                    let reason = if view.index() == 0 { Reason::NoView } else { Reason::NoLeader };
                    return Err(if asked { Failure::unknown(reason) } else { Failure::not_applied(reason) });
                }
                tokio::time::sleep(backoff.pause().min(deadline.remaining())).await;
            }
        })
    }

    async fn propose_at(
        &self,
        node: NodeId,
        proposal: &Proposal,
        deadline: Deadline,
    ) -> Result<ProposeReply, CallError> {
        let request = ProposeRequest { proposal: proposal.clone(), timeout_ms: deadline.timeout_ms(), hops: 0 };
        self.nodes.control(&self.view.load_full(), node)?.call_typed(Method::Propose, &request, deadline).await
    }

    /// Waits until every serving node has applied the log entry at `index`. Nodes without a lease are not awaited,
    /// because they must apply the entry before they get a new lease. The returned coverage lists a node as missing if
    /// it may hold a lease and did not confirm in time.
    pub(crate) fn barrier(&self, index: u64, deadline: Deadline) -> BoxFuture<'_, Coverage> {
        Box::pin(async move {
            let view = self.view.load_full();
            let applied = |node| self.await_applied(node, index, deadline);
            let nodes = view.active_nodes().filter(|_| !FailPoint::SkipBarrier.is_set());
            let missing = self.ask_lease_holders(nodes, applied, deadline).await.missing;
            let is_done = |primary: Option<NodeId>| primary.is_some_and(|primary| !missing.contains(&primary));
            let ranges_done = view.state.ranges.iter().filter(|record| is_done(record.primary)).count();
            Coverage { nodes_total: view.active_nodes().count(), ranges_total: view.ranges(), ranges_done, missing }
        })
    }

    /// Makes one attempt to wait until a node has applied the log entry at `index`. Returns `None` if the node did not
    /// confirm that.
    pub(crate) async fn await_applied(&self, node: NodeId, index: u64, deadline: Deadline) -> Option<()> {
        let deadline = Deadline::after(ATTEMPT_WAIT).earlier(deadline);
        let request = BarrierRequest { index, timeout_ms: deadline.timeout_ms() };
        let control = self.nodes.control(&self.view.load_full(), node).ok()?;
        let reply = control.call_typed::<_, BarrierReply>(Method::Barrier, &request, deadline).await;
        reply.ok().filter(|reply| reply.view >= index).map(drop)
    }
}
