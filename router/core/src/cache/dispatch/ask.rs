//! Calls that address nodes instead of ranges: one node, all active nodes, or the leader.

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use ringhold_model::{
    NodeId,
    wire::{LeasesReply, LevelReport, Method, ProgressReply, RelayRequest, decode},
};
use ringhold_rpc::{CallError, Deadline};
use serde::{Serialize, de::DeserializeOwned};

use super::dispatcher::Dispatcher;

/// The response of each active node, in ascending order of node id. `None` means that the call failed.
pub(crate) type PerNode<T> = Vec<(NodeId, Option<T>)>;

impl Dispatcher {
    /// Returns a node's progress report: the ranges that it holds and the fills that it runs.
    pub(crate) async fn progress_of(&self, node: NodeId, deadline: Deadline) -> Result<ProgressReply, CallError> {
        Ok(decode(&self.call(node, Method::Progress, &(), deadline).await?)?)
    }

    /// Returns the leader's list of leases, or `None` if no leader responds in time. Asks the last known leader first
    /// and then all other nodes, because the leader may have changed.
    pub(crate) fn leases(&self, deadline: Deadline) -> BoxFuture<'_, Option<LeasesReply>> {
        Box::pin(async move {
            let known = self.view.status().leader;
            if let Some(leader) = known
                && let Ok(leases) = self.leases_of(leader, deadline).await
            {
                return Some(leases);
            }
            let others: Vec<NodeId> = self.view.load().active_nodes().filter(|node| Some(*node) != known).collect();
            let mut responses: FuturesUnordered<_> =
                others.into_iter().map(|node| self.leases_of(node, deadline)).collect();
            loop {
                if let Ok(leases) = responses.next().await? {
                    return Some(leases);
                }
            }
        })
    }

    pub(crate) async fn level_report(&self, node: NodeId, deadline: Deadline) -> Result<LevelReport, CallError> {
        self.nodes.control(&self.view.load_full(), node)?.call_typed(Method::LevelReport, &(), deadline).await
    }

    async fn leases_of(&self, node: NodeId, deadline: Deadline) -> Result<LeasesReply, CallError> {
        self.nodes.control(&self.view.load_full(), node)?.call_typed(Method::Leases, &(), deadline).await
    }

    /// Calls all active nodes concurrently, except those that are down and have been replaced.
    pub(crate) async fn ask_each<T, F>(&self, ask: impl Fn(NodeId) -> F) -> PerNode<T>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let nodes = self.view.expected_nodes();
        let responses = nodes.iter().map(|node| ask(*node));
        let responses = join_all(responses).await.into_iter().zip(nodes).map(|(response, node)| {
            if let Err(error) = &response {
                tracing::debug!(node.id = node.0, %error, "a node did not respond to a request for all nodes");
            }
            (node, response.ok())
        });
        responses.collect()
    }

    /// Calls a node's relay, on the connection for calls that wait.
    pub(crate) async fn relay<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: &RelayRequest,
        deadline: Deadline,
    ) -> Result<T, CallError> {
        let connection = self.nodes.connection(&self.view.load_full(), node)?;
        connection.waits.call_typed(Method::Relay, request, deadline).await
    }

    /// Calls a node on its data connection.
    pub(crate) async fn call<T: Serialize + ?Sized>(
        &self,
        node: NodeId,
        method: Method,
        request: &T,
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        self.nodes.call(&self.view.load_full(), node, method, request, deadline).await
    }
}
