//! Asking all nodes that may serve.
//!
//! A node without a lease serves nothing and gets none before it acts by all that was decided until then (rule L5), so it
//! need not be asked. One that holds a lease and does not answer is waited for: until it answers, or until its lease has surely
//! ended, which the leader tells.

use std::{collections::BTreeSet, pin::Pin, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use ringhold_model::{NodeId, wire::LeasesReply};
use ringhold_rpc::Deadline;
use tokio::time::{Instant, sleep, sleep_until};

use super::dispatcher::Dispatcher;

/// How long nodes have to answer before the leader is asked about them.
const LEADER_AFTER: Duration = Duration::from_millis(100);
/// How long after that, and after one that failed, the next attempt follows.
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// What the lease holders said.
#[derive(Debug)]
pub(crate) struct Told<T> {
    /// Of each that answered.
    pub answers: Vec<T>,
    /// Those that may hold a lease and did not answer in time.
    pub missing: BTreeSet<NodeId>,
}

type Asking<'f> = Pin<Box<dyn Future<Output = Option<LeasesReply>> + Send + 'f>>;

impl Dispatcher {
    /// Asks `nodes` until each has answered, or holds no lease; `ask` answers `None` where another attempt is due.
    pub(crate) async fn ask_lease_holders<T, F>(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        ask: impl Fn(NodeId) -> F,
        deadline: Deadline,
    ) -> Told<T>
    where
        F: Future<Output = Option<T>>,
    {
        let attempt = |node, is_retry: bool| {
            let answer = ask(node);
            async move {
                // Even a timer that has already expired waits for the next millisecond, so the first attempt has none.
                if is_retry {
                    sleep(AGAIN_AFTER).await;
                }
                (node, answer.await)
            }
        };
        let now = Instant::now();
        let mut missing: BTreeSet<NodeId> = nodes.into_iter().collect();
        let mut attempts: FuturesUnordered<_> = missing.iter().map(|node| attempt(*node, false)).collect();
        let mut answers = Vec::new();
        let mut leader: Option<Asking<'_>> = None;
        let mut leader_at = now + LEADER_AFTER;
        while !missing.is_empty() {
            tokio::select! {
                biased;
                Some((node, answer)) = attempts.next() => match answer {
                    Some(answer) => {
                        missing.remove(&node);
                        answers.push(answer);
                    }
                    None => {
                        leader_at = leader_at.min(Instant::now());
                        attempts.push(attempt(node, true));
                    }
                },
                leases = async { leader.as_mut().expect("the branch is off otherwise").await }, if leader.is_some() => {
                    leader = None;
                    leader_at = Instant::now() + AGAIN_AFTER;
                    missing.retain(|node| leases.as_ref().is_none_or(|leases| may_serve(leases, *node)));
                }
                () = sleep_until(leader_at), if leader.is_none() => {
                    leader = Some(Box::pin(self.leases(Deadline::after(LEADER_WAIT).earlier(deadline))));
                }
                () = sleep_until(deadline.instant()) => break,
            }
        }
        Told { answers, missing }
    }
}

/// Longest wait for the leader's word before it is asked for again, of whoever leads then.
const LEADER_WAIT: Duration = Duration::from_millis(500);

/// Whether the node may hold a lease. One that the leader does not list is gone.
fn may_serve(leases: &LeasesReply, node: NodeId) -> bool {
    leases.nodes.iter().any(|lease| lease.node == node && lease.is_held)
}
