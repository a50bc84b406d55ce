//! Asks the primaries which backends a namespace uses, so that a clear or an export needs no others.
//!
//! The question is a shared fence that covers nothing. Nodes answer it from memory, whatever the state of the backends.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::{BoxFuture, join_all};
use ringhold_model::{
    FeatureLevel, NamespaceId, NodeId,
    config::Backend,
    wire::{Method, SharedFenceReply, SharedFenceRequest, decode},
};
use ringhold_rpc::Deadline;

use super::{
    dispatcher::Dispatcher,
    fence::{Fence, RESPONSE_WAIT},
};
use crate::view::View;

/// The backends in which a namespace may have items.
#[derive(Clone, Debug)]
pub struct UsedBackends {
    /// The backends that any primary has named.
    pub backends: BTreeSet<Backend>,
    /// The primaries that have not responded.
    pub missing: BTreeSet<NodeId>,
    namespace: NamespaceId,
    /// The view whose primaries were asked.
    view: Arc<View>,
}

impl Dispatcher {
    /// Asks the primaries once. Their answer counts only after [`Dispatcher::confirm_used_backends`].
    pub(crate) fn used_backends(&self, namespace: NamespaceId) -> BoxFuture<'_, UsedBackends> {
        Box::pin(async move {
            let (view, fence) = (self.view.load_full(), Fence::new(self, vec![namespace], None, &[]));
            let request = SharedFenceRequest { id: fence.id(), view: view.index(), namespace, selectors: Vec::new() };
            let (request, deadline) = (&request, Deadline::after(RESPONSE_WAIT));
            let ask = |node: NodeId| async move { (node, self.backends_of(node, request, deadline).await) };
            let responses = join_all(view.primaries().keys().copied().map(ask).collect::<Vec<_>>()).await;
            let missing = responses.iter().filter(|(_, backends)| backends.is_none()).map(|(node, _)| *node).collect();
            let named = responses.into_iter().filter_map(|(_, backends)| backends).flatten();
            let unreported = (view.state.level < FeatureLevel::MEMORY_USE).then_some(Backend::Memory);
            UsedBackends { backends: named.chain(unreported).collect(), missing, namespace, view }
        })
    }

    /// Asks again, unless all primaries have responded and still lead the same ranges. Call it after a request to all
    /// ranges, which shows whether the view was outdated.
    pub(crate) async fn confirm_used_backends(&self, used: UsedBackends) -> UsedBackends {
        let view = self.view.load_full();
        if used.missing.is_empty() && (view.index() == used.view.index() || view.primaries() == used.view.primaries()) {
            return used;
        }
        self.used_backends(used.namespace).await
    }

    async fn backends_of(
        &self,
        node: NodeId,
        request: &SharedFenceRequest<'_>,
        deadline: Deadline,
    ) -> Option<Vec<Backend>> {
        let backends = self.ask_for_backends(node, request, deadline).await?;
        // A node that is behind the router names all backends, even those that it has not configured.
        if Backend::ALL.iter().any(|backend| *backend != Backend::Memory && !backends.contains(backend)) {
            return Some(backends);
        }
        self.await_applied(node, request.view, deadline).await?;
        self.ask_for_backends(node, request, deadline).await
    }

    async fn ask_for_backends(
        &self,
        node: NodeId,
        request: &SharedFenceRequest<'_>,
        deadline: Deadline,
    ) -> Option<Vec<Backend>> {
        let response = self.call(node, Method::SharedFence, request, deadline).await.ok()?;
        decode::<SharedFenceReply>(&response).ok().map(|reply| reply.backends)
    }
}
