//! Runs a clear or an invalidation behind a fence, so that no transaction carries an item past it (rule O3).

use std::{collections::BTreeSet, convert::Infallible, time::Duration};

use futures_util::future::join_all;
use ringhold_model::{
    FeatureLevel, NamespaceId, NodeId,
    fail_point::FailPoint,
    wire::{Fault, FenceRequest, HOLD_MS, Method, decode, encode_onto},
};
use ringhold_rpc::{CallError, Deadline, PendingCall};
use tokio::time::sleep;

use super::dispatcher::Dispatcher;

/// The longest wait for the holds on covered items. They cannot be renewed, so they have ended by then.
const HOLDS_WAIT_MAX: Duration = Duration::from_millis(HOLD_MS + 200);
/// A node that takes longer to respond has stalled. Its transactions are not isolated anyway, so the removal goes on without it.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// The pause between requests while covered items are held.
const POLL_PAUSE: Duration = Duration::from_millis(2);
/// The pause between the requests that keep a fence up during a long removal.
const RENEWAL_PAUSE: Duration = Duration::from_millis(500);

/// A fence that may stand on some nodes. Dropping it lifts it.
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
        let is_supported = self.view.load().state.level >= FeatureLevel::V4;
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
    /// Waits until every primary has the fence and holds no covered item.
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
            self.send(Deadline::after(RESPONSE_WAIT));
        }
    }

    /// Sends the request to every node, since any of them may become a primary meanwhile. Returns the calls to the
    /// present primaries. A request is delivered even if its call is dropped.
    fn send(&self, deadline: Deadline) -> Vec<Result<PendingCall, CallError>> {
        let view = self.dispatcher.view.load();
        let start = |node| {
            let process = self.dispatcher.nodes.process(&view, node)?;
            process.data.start(Method::Fence, (deadline, None), |out| encode_onto(&self.request, out))
        };
        let mut primaries = BTreeSet::<NodeId>::new();
        primaries.extend(view.state.ranges.iter().filter_map(|range| range.primary));
        view.active_nodes().filter(|node| !primaries.contains(node)).for_each(|node| drop(start(node)));
        primaries.into_iter().map(start).collect()
    }
}

impl Drop for Fence<'_> {
    fn drop(&mut self) {
        (self.request.lifts, self.request.pattern, self.request.tags) = (true, None, Vec::new());
        self.send(Deadline::after(RESPONSE_WAIT));
    }
}
