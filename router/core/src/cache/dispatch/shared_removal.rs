//! The two calls of removals that share their work: one fence, and one walk per backend.
//!
//! A shared fence is never renewed. Each primary checks that it is still up when its own walk ends, and then lifts it,
//! because the items that it was raised for are gone from that node. That is enough for rule O3 if every primary has
//! confirmed the fence before the walks began, and no range has changed its primary since.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use ringhold_model::{
    NamespaceId, NodeId,
    config::Backend,
    wire::{
        Attribution, Fault, Method, Selector, SelectorResult, SharedFenceReply, SharedFenceRequest, SharedRemoveReply,
        SharedRemoveRequest, decode,
    },
};
use ringhold_rpc::{CallError, Deadline};

use super::{
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{FanOut, Filter, NodeResult},
    fence::{Fence, RESPONSE_WAIT},
};
use crate::{cache::Failure, view::View};

/// A fence for several selectors, with what the primaries have reported. Dropping it lifts the fence where no walk has.
pub(crate) struct SharedFence<'a> {
    fence: Fence<'a>,
    /// The view whose primaries were asked.
    view: Arc<View>,
    /// For each selector, whether it has to wait for a transaction.
    pub is_held: Vec<bool>,
    /// The backends in which a removal can have an effect. The others, except `memory`, can be skipped if the walk behind
    /// the fence is complete, and [`SharedFence::has_same_primaries`] afterwards.
    pub backends: Vec<Backend>,
}

/// The result of a shared walk over one backend.
#[derive(Clone, Debug)]
pub(crate) struct SharedWalk {
    /// The result of each selector, over all nodes.
    pub results: Vec<SelectorResult>,
    pub coverage: Result<Coverage, Failure>,
}

impl Dispatcher {
    /// Raises one fence for all selectors on every primary, without waiting for transactions. Returns `None` unless they
    /// all confirm it.
    pub(crate) fn raise_shared_fence<'s>(
        &'s self,
        namespace: NamespaceId,
        selectors: Vec<Selector<'s>>,
        deadline: Deadline,
    ) -> BoxFuture<'s, Option<SharedFence<'s>>> {
        Box::pin(async move {
            let (view, fence) = (self.view.load_full(), Fence::new(self, vec![namespace], None, &[]));
            let (mut is_held, mut backends) = (vec![false; selectors.len()], Vec::new());
            let request = SharedFenceRequest { id: fence.id(), view: view.index(), namespace, selectors };
            let deadline = Deadline::after(RESPONSE_WAIT).earlier(deadline);
            let ask = |node: &NodeId| self.nodes.call(&view, *node, Method::SharedFence, &request, deadline);
            for response in join_all(view.primaries().keys().map(ask)).await {
                let reply: SharedFenceReply = decode(&response.ok()?).ok()?;
                if reply.is_held.len() != is_held.len() {
                    return None;
                }
                is_held.iter_mut().zip(reply.is_held).for_each(|(all, own)| *all |= own);
                backends.extend(reply.backends);
            }
            Some(SharedFence { fence, view, is_held, backends })
        })
    }

    /// Removes the items of all selectors from one backend. If the walk is complete but its `fence` may have lapsed, all
    /// selectors are unfinished.
    pub(crate) fn remove_shared<'s, 'f: 's>(
        &'s self,
        filter: Filter<'s>,
        selectors: Vec<(Selector<'s>, Option<Attribution<'s>>)>,
        fence: Option<&'s mut SharedFence<'f>>,
        deadline: Deadline,
    ) -> BoxFuture<'s, SharedWalk> {
        Box::pin(async move {
            let (id, count) = (fence.as_ref().map(|shared| shared.fence.id()), selectors.len());
            let ask = |selection| SharedRemoveRequest { selection, fence: id, selectors: selectors.clone() };
            let read = |_, frame: &Bytes| {
                let SharedRemoveReply { view, results, has_lapsed, done } =
                    self.view.decode_removal(filter.namespace, frame)?;
                match results.len() == count {
                    true => Ok(NodeResult { value: (results, has_lapsed), done, view }),
                    false => Err(CallError::Fault(Fault::Malformed)),
                }
            };
            let (mut results, mut has_lapsed) = (vec![SelectorResult::default(); count], false);
            let merge = |(part, has_lapsed_there): (Vec<SelectorResult>, bool)| {
                has_lapsed |= has_lapsed_there;
                for (all, own) in results.iter_mut().zip(part) {
                    all.removed += own.removed;
                    all.is_unfinished |= own.is_unfinished;
                }
                0
            };
            let fan_out = FanOut { method: Method::SharedRemove, filter, hashes: 0..=u64::MAX };
            let coverage = self.gather(fan_out, ask, read, merge, deadline).await;
            if let Some(shared) = fence.filter(|_| coverage.as_ref().is_ok_and(Coverage::is_complete)) {
                if has_lapsed || !shared.has_same_primaries() {
                    results.iter_mut().for_each(|result| result.is_unfinished = true);
                } else {
                    shared.fence.note_lifted();
                }
            }
            SharedWalk { results, coverage }
        })
    }
}

impl SharedFence<'_> {
    /// Returns whether every range still has the primary that has confirmed the fence, in the same epoch.
    pub(crate) fn has_same_primaries(&self) -> bool {
        let view = self.fence.dispatcher.view.load();
        view.index() == self.view.index() || view.primaries() == self.view.primaries()
    }
}
