//! Runs a clear or an invalidation behind a fence. Otherwise a transaction could read an item before the removal and
//! write it back, or to another key, afterwards (rule O3).

use std::{
    collections::{BTreeSet, VecDeque},
    convert::Infallible,
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use ringhold_model::{
    FeatureLevel, NamespaceId, NodeId,
    fail_point::FailPoint,
    wire::{Fault, FenceRequest, HOLD_MS, Method, decode, encode_onto},
};
use ringhold_rpc::{CallError, Deadline, PendingCall};
use tokio::time::{Instant, sleep};

use super::dispatcher::Dispatcher;

/// The longest wait for transactions to release the items that a fence covers. Their holds cannot be renewed behind a
/// fence, so they have expired by then.
const HOLDS_WAIT_MAX: Duration = Duration::from_millis(HOLD_MS + 200);
/// The timeout of a fence request. A slower node has stalled, and its transactions are not isolated anyway, so the
/// removal proceeds without it.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// The pause between requests while covered items are held.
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
struct Fence<'a> {
    dispatcher: &'a Dispatcher,
    request: FenceRequest<'a>,
}

impl Dispatcher {
    /// Runs `removal` while no transaction can read an item of these namespaces that matches the pattern or has one of the tags.
    pub(crate) async fn behind_fence<T>(
        &self,
        namespaces: Vec<NamespaceId>,
        (pattern, tags): (Option<&str>, &[&str]),
        deadline: Deadline,
        removal: impl Future<Output = T>,
    ) -> T {
        let is_supported = self.view.load().state.level >= FeatureLevel::FENCES;
        if namespaces.is_empty() || !is_supported || FailPoint::RemoveWithoutFence.is_set() {
            return removal.await;
        }
        let id = (self.router, rand::random());
        let request = FenceRequest { id, namespaces, pattern, tags: tags.to_vec(), lifts: false };
        let fence = Fence { dispatcher: self, request };
        fence.raise(Deadline::after(HOLDS_WAIT_MAX).earlier(deadline)).await;
        tokio::select! {
            biased;
            result = removal => result,
            never = fence.keep_up() => match never {},
        }
    }
}

impl Fence<'_> {
    /// Waits until every primary has the fence, and no transaction holds an item that the fence covers.
    async fn raise(&self, deadline: Deadline) {
        let mut pause = POLL_PAUSE;
        loop {
            let is_free = |response: Result<bytes::Bytes, CallError>| match response {
                Ok(frame) => decode(&frame).unwrap_or(true),
                Err(error) => !matches!(error, CallError::Overloaded | CallError::Fault(Fault::Overloaded)),
            };
            let calls = self.send(Deadline::after(RESPONSE_WAIT).earlier(deadline));
            let responses = join_all(calls.into_iter().map(|call| async { call?.await })).await;
            if responses.into_iter().all(is_free) || deadline.has_passed() {
                return;
            }
            sleep(pause.min(deadline.remaining())).await;
            pause = (pause * 2).min(RENEWAL_PAUSE / 10);
        }
    }

    async fn keep_up(&self) -> Infallible {
        loop {
            sleep(RENEWAL_PAUSE).await;
            self.send_without_waiting();
        }
    }

    fn send_without_waiting(&self) {
        self.dispatcher.fence_calls.keep(self.send(Deadline::after(RESPONSE_WAIT)));
    }

    /// Sends the request to every node, since any of them may become a primary meanwhile. Returns the calls to the
    /// present primaries.
    fn send(&self, deadline: Deadline) -> Vec<Result<PendingCall, CallError>> {
        let view = self.dispatcher.view.load();
        let start = |node| {
            let connection = self.dispatcher.nodes.connection(&view, node)?;
            connection.data.start(Method::Fence, (deadline, None), |out| encode_onto(&self.request, out))
        };
        let mut primaries = BTreeSet::<NodeId>::new();
        primaries.extend(view.state.ranges.iter().filter_map(|range| range.primary));
        self.dispatcher.fence_calls.keep(view.active_nodes().filter(|node| !primaries.contains(node)).map(start));
        primaries.into_iter().map(start).collect()
    }
}

impl Drop for Fence<'_> {
    fn drop(&mut self) {
        (self.request.lifts, self.request.pattern, self.request.tags) = (true, None, Vec::new());
        self.send_without_waiting();
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::encode;

    use super::*;
    use crate::cache::mock_cluster::{Answer, MockCluster, SPACE, alike};

    #[tokio::test(start_paused = true)]
    async fn a_fence_is_raised_renewed_and_lifted_on_primaries_and_replicas() {
        let mut state = alike(9, 3, &[1, 2]);
        state.level = FeatureLevel::V4;
        let mock = MockCluster::start(state);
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
