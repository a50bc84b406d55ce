//! Collects a response from every node that may hold a lease.
//!
//! A node without a lease serves nothing, and gets a new lease only after it has applied the log entries that concern
//! it (rule L5), so its response is not needed. An unresponsive node is retried until it responds or the leader reports
//! that its lease has ended.

use std::{collections::BTreeSet, pin::Pin, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use ringhold_model::{NodeId, wire::LeasesReply};
use ringhold_rpc::Deadline;
use tokio::time::{Instant, sleep, sleep_until};

use super::dispatcher::Dispatcher;
use crate::cache::{Failure, Reason};

/// How long the nodes have to respond before the leader is asked which of them hold a lease.
const LEADER_AFTER: Duration = Duration::from_millis(100);
/// The pause before a failed call to a node is retried, and between two requests to the leader.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The responses of the lease holders.
#[derive(Debug)]
pub(crate) struct LeaseResponses<T> {
    /// The response of each node that responded.
    pub responses: Vec<T>,
    /// The nodes that may hold a lease and did not respond in time.
    pub missing: BTreeSet<NodeId>,
}

type LeasesCall<'f> = Pin<Box<dyn Future<Output = Option<LeasesReply>> + Send + 'f>>;

impl Dispatcher {
    /// Calls `nodes` until each has responded or is known to hold no lease. `ask` returns `None` to request a retry.
    pub(crate) async fn ask_lease_holders<T, F>(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        ask: impl Fn(NodeId) -> F,
        deadline: Deadline,
    ) -> LeaseResponses<T>
    where
        F: Future<Output = Option<T>>,
    {
        let attempt = |node, is_retry: bool| {
            let response = ask(node);
            async move {
                // The first attempt skips the sleep, because even an expired timer waits for the next millisecond tick.
                if is_retry {
                    sleep(RETRY_PAUSE).await;
                }
                (node, response.await)
            }
        };
        let now = Instant::now();
        let mut missing: BTreeSet<NodeId> = nodes.into_iter().collect();
        let mut attempts: FuturesUnordered<_> = missing.iter().map(|node| attempt(*node, false)).collect();
        let mut responses = Vec::new();
        let mut leader: Option<LeasesCall<'_>> = None;
        let mut leader_at = now + LEADER_AFTER;
        while !missing.is_empty() {
            tokio::select! {
                biased;
                Some((node, response)) = attempts.next() => match response {
                    Some(response) => {
                        missing.remove(&node);
                        responses.push(response);
                    }
                    None => {
                        leader_at = leader_at.min(Instant::now());
                        attempts.push(attempt(node, true));
                    }
                },
                leases = async { leader.as_mut().expect("the branch is off otherwise").await }, if leader.is_some() => {
                    leader = None;
                    leader_at = Instant::now() + RETRY_PAUSE;
                    missing.retain(|node| leases.as_ref().is_none_or(|leases| may_serve(leases, *node)));
                }
                () = sleep_until(leader_at), if leader.is_none() => {
                    leader = Some(self.leases(Deadline::after(LEADER_WAIT).earlier(deadline)));
                }
                () = sleep_until(deadline.instant()) => break,
            }
        }
        LeaseResponses { responses, missing }
    }
}

/// Pauses before the nodes are asked again, because none holds a lease or no leader is known. Both happen in a new
/// cluster, and during an election on slow disks.
///
/// # Errors
/// Fails with `reason` if too little time is left for another attempt, whose timeout would hide the cause.
pub(crate) async fn pause_for_election(reason: Reason, deadline: Deadline) -> Result<(), Failure> {
    if deadline.remaining() < RETRY_PAUSE * 2 {
        return Err(Failure::not_applied(reason));
    }
    sleep(RETRY_PAUSE).await;
    Ok(())
}

/// The timeout of a request for the leases. The next request goes to whichever node is the leader by then.
const LEADER_WAIT: Duration = Duration::from_millis(500);

/// Returns whether the node may hold a lease. A node that the leader does not list has been removed.
fn may_serve(leases: &LeasesReply, node: NodeId) -> bool {
    leases.nodes.iter().any(|lease| lease.node == node && lease.is_held)
}
