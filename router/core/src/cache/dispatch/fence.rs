//! Runs a clear or an invalidation behind a fence. Otherwise a transaction could read an item before the removal and
//! write it back, or to another key, afterwards (rule O3).
//!
//! A fence expires unless it is renewed. The router therefore tracks whether every primary has had it without a gap.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    time::Duration,
};

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use ringhold_model::{
    Incarnation, NamespaceId, NodeId, RouterId,
    fail_point::FailPoint,
    wire::{Fault, FenceRequest, HOLD_MS, Method, decode, encode_onto},
};
use ringhold_rpc::{Backoff, CallError, Deadline, PendingCall};
use tokio::time::{Instant, sleep, sleep_until};

use super::dispatcher::Dispatcher;
use crate::view::View;

/// The longest wait for transactions to release the items that a fence covers. Their holds cannot be renewed behind a
/// fence, so they have expired by then.
const HOLDS_WAIT_MAX: Duration = Duration::from_millis(HOLD_MS + 200);
/// The timeout of a fence request. A slower node has stalled, so the removal proceeds without it.
pub(super) const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// A fence counts as raised for this long after a confirmed request was sent. The margin covers clock drift.
const CONFIRMED_FOR: Duration = Duration::from_millis(HOLD_MS - 100);
/// The first pause between requests while covered items are held.
const POLL_PAUSE: Duration = Duration::from_millis(2);
/// The pause between the requests that keep a fence up during a long removal.
const RENEWAL_PAUSE: Duration = Duration::from_millis(500);
/// The maximum number of fire-and-forget fence calls that are kept alive. Beyond it the oldest are dropped, which is
/// safe because they were sent long ago.
const UNAWAITED_MAX: usize = 4_096;

/// Keeps fire-and-forget calls alive, because a call that is dropped before it was sent is not executed.
#[derive(Default)]
pub(super) struct Unawaited(Mutex<VecDeque<(Instant, PendingCall)>>);

impl Unawaited {
    fn keep(&self, calls: impl IntoIterator<Item = Result<PendingCall, CallError>>) {
        let (now, mut kept) = (Instant::now(), self.0.lock());
        kept.extend(calls.into_iter().flatten().map(|call| (now, call)));
        while kept.len() > UNAWAITED_MAX || kept.front().is_some_and(|(since, _)| now - *since > RESPONSE_WAIT) {
            kept.pop_front();
        }
    }
}

impl std::fmt::Debug for Unawaited {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Unawaited").finish_non_exhaustive()
    }
}

/// A guard for a fence that may be raised on some nodes. Dropping the guard lifts the fence.
pub(super) struct Fence<'a> {
    pub(super) dispatcher: &'a Dispatcher,
    request: FenceRequest<'a>,
}

/// One run of a node. A restart loses the fences.
type Run = (NodeId, Option<Incarnation>);

/// Tracks whether a fence has been up on every primary since no covered item was held.
#[derive(Debug, Default)]
struct Continuity {
    /// The time until which each primary certainly has the fence.
    confirmed_until: BTreeMap<Run, Instant>,
    /// The nodes that may have led ranges without the fence.
    lapsed: BTreeSet<NodeId>,
}

impl Continuity {
    /// Notes the nodes whose fence may have expired, and the primaries that have not had it from the beginning.
    fn check(&mut self, view: &View) {
        let (primaries, now) = (primaries(view), Instant::now());
        let expired = self.confirmed_until.iter().filter(|(_, until)| **until <= now).map(|(run, _)| run);
        let unconfirmed = primaries.iter().filter(|run| !self.confirmed_until.contains_key(run));
        self.lapsed.extend(expired.chain(unconfirmed).map(|(node, _)| *node));
        self.confirmed_until.retain(|run, _| primaries.contains(run));
    }
}

fn primaries(view: &View) -> BTreeSet<Run> {
    view.primaries().keys().map(|node| (*node, view.incarnation(*node))).collect()
}

impl Dispatcher {
    /// Runs `removal` while no transaction can read an item of these namespaces that matches the pattern or has one of the tags.
    /// Also returns the primaries on which the fence may have lapsed.
    pub(crate) async fn behind_fence<T>(
        &self,
        namespaces: Vec<NamespaceId>,
        (pattern, tags): (Option<&str>, &[&str]),
        deadline: Deadline,
        removal: impl Future<Output = T>,
    ) -> (T, BTreeSet<NodeId>) {
        if namespaces.is_empty() || FailPoint::RemoveWithoutFence.is_set() {
            return (removal.await, BTreeSet::new());
        }
        let fence = Fence::new(self, namespaces, pattern, tags);
        let mut continuity = fence.raise(Deadline::after(HOLDS_WAIT_MAX).earlier(deadline)).await;
        let result = tokio::select! {
            biased;
            result = removal => result,
            never = fence.keep_up(&mut continuity) => match never {},
        };
        continuity.check(&self.view.load());
        (result, continuity.lapsed)
    }
}

impl<'a> Fence<'a> {
    /// Creates a fence with a new id. It sends nothing yet.
    pub(super) fn new(
        dispatcher: &'a Dispatcher,
        namespaces: Vec<NamespaceId>,
        pattern: Option<&'a str>,
        tags: &[&'a str],
    ) -> Self {
        let id = (dispatcher.router, rand::random());
        Self { dispatcher, request: FenceRequest { id, namespaces, pattern, tags: tags.to_vec(), lifts: false } }
    }

    pub(super) const fn id(&self) -> (RouterId, u64) {
        self.request.id
    }

    /// Notes that the nodes have lifted the fence themselves.
    pub(super) const fn note_lifted(&mut self) {
        self.request.lifts = true;
    }

    /// Waits until every primary has the fence, and no transaction holds an item that the fence covers.
    fn raise(&self, deadline: Deadline) -> BoxFuture<'_, Continuity> {
        Box::pin(async move {
            let mut backoff = Backoff::new(POLL_PAUSE, RENEWAL_PAUSE / 10);
            loop {
                let must_wait = |response: &Result<bool, CallError>| {
                    matches!(response, Ok(false) | Err(CallError::Overloaded | CallError::Fault(Fault::Overloaded)))
                };
                let until = Instant::now() + CONFIRMED_FOR;
                let responses = self.ask(Deadline::after(RESPONSE_WAIT).earlier(deadline)).await;
                if !responses.iter().any(|(_, response)| must_wait(response)) || deadline.has_passed() {
                    let mut continuity = Continuity::default();
                    for (run, response) in responses {
                        match response {
                            Ok(true) => _ = continuity.confirmed_until.insert(run, until),
                            _ => _ = continuity.lapsed.insert(run.0),
                        }
                    }
                    return continuity;
                }
                sleep(backoff.pause().min(deadline.remaining())).await;
            }
        })
    }

    async fn keep_up(&self, continuity: &mut Continuity) -> Infallible {
        let mut sent_at = Instant::now();
        loop {
            sleep_until(sent_at + RENEWAL_PAUSE).await;
            sent_at = Instant::now();
            let responses = self.ask(Deadline::after(RESPONSE_WAIT)).await;
            // The check comes first, because a late renewal raises the fence again without closing the gap.
            continuity.check(&self.dispatcher.view.load());
            for (run, _) in responses.into_iter().filter(|(_, response)| response.is_ok()) {
                continuity.confirmed_until.entry(run).and_modify(|until| *until = sent_at + CONFIRMED_FOR);
            }
        }
    }

    /// Sends the request, and returns for each primary whether no covered item is held there.
    fn ask(&self, deadline: Deadline) -> BoxFuture<'_, Vec<(Run, Result<bool, CallError>)>> {
        Box::pin(async move {
            async fn is_free(call: Result<PendingCall, CallError>) -> Result<bool, CallError> {
                Ok(decode(&call?.await?)?)
            }
            join_all(self.send(deadline).into_iter().map(|(run, call)| async move { (run, is_free(call).await) })).await
        })
    }

    /// Sends the request to every node, since any of them may become a primary meanwhile. Returns the calls to the
    /// present primaries.
    fn send(&self, deadline: Deadline) -> Vec<(Run, Result<PendingCall, CallError>)> {
        let view = self.dispatcher.view.load();
        let start = |node| {
            let connection = self.dispatcher.nodes.connection(&view, node)?;
            connection.data.start((Method::Fence, None), (deadline, None), |out, _| encode_onto(&self.request, out))
        };
        let primaries = primaries(&view);
        let others = view.active_nodes().filter(|node| !primaries.contains(&(*node, view.incarnation(*node))));
        self.dispatcher.fence_calls.keep(others.map(start));
        primaries.into_iter().map(|run| (run, start(run.0))).collect()
    }
}

impl Drop for Fence<'_> {
    fn drop(&mut self) {
        if self.request.lifts {
            return;
        }
        (self.request.lifts, self.request.pattern, self.request.tags) = (true, None, Vec::new());
        self.dispatcher.fence_calls.keep(self.send(Deadline::after(RESPONSE_WAIT)).into_iter().map(|(_, call)| call));
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::encode;

    use super::*;
    use crate::cache::mock_cluster::{Answer, MockCluster, SPACE, alike};

    #[tokio::test(start_paused = true)]
    async fn a_fence_is_raised_renewed_and_lifted_on_primaries_and_replicas() {
        let mock = MockCluster::start(alike(9, 3, &[1, 2]));
        for node in [1, 2] {
            mock.script(node, |_| Answer::Now(encode(&true).unwrap()));
        }
        let (deadline, removal) = (Deadline::after(HOLDS_WAIT_MAX), sleep(RENEWAL_PAUSE * 3 / 2));
        mock.dispatcher.behind_fence(vec![SPACE.0], (Some("*"), &[]), deadline, removal).await;
        // Let the mock nodes receive the calls that lift the fence. With the clock paused, this sleep ends only when
        // all other tasks are idle.
        sleep(POLL_PAUSE).await;
        for node in [1, 2] {
            let asked = mock.asked(node, Method::Fence);
            let lifts: Vec<bool> = asked.iter().map(|it| decode::<FenceRequest<'_>>(&it.body).unwrap().lifts).collect();
            assert_eq!(lifts, [false, false, true], "node {node}");
        }
    }
}
