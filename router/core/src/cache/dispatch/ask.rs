//! Calls to whole nodes instead of ranges: one node, each that should be running, or the leader.

use bytes::Bytes;
use futures_util::future::join_all;
use ringhold_model::{
    NodeId,
    wire::{LeasesReply, Method, ProgressReply, decode},
};
use ringhold_rpc::{CallError, Deadline};
use serde::Serialize;

use super::dispatcher::Dispatcher;

/// What each node told that should be running, ascending by node. `None`: it could not be asked.
pub(crate) type Told<T> = Vec<(NodeId, Option<T>)>;

impl Dispatcher {
    /// What a node holds and fills.
    pub(crate) async fn progress_of(&self, node: NodeId, deadline: Deadline) -> Result<ProgressReply, CallError> {
        Ok(decode(&self.call(node, Method::Progress, &(), deadline).await?)?)
    }

    /// Who holds a lease, as the leader counts. Asks the node that is taken for the leader, then all others, because the
    /// leader may have changed; `None`: no node that answered in time leads.
    pub(crate) async fn leases(&self, deadline: Deadline) -> Option<LeasesReply> {
        let known = self.view.status().leader;
        if let Some(leader) = known
            && let Ok(leases) = self.leases_of(leader, deadline).await
        {
            return Some(leases);
        }
        let others: Vec<NodeId> = self.view.load().active_nodes().filter(|node| Some(*node) != known).collect();
        let answers = join_all(others.into_iter().map(|node| self.leases_of(node, deadline))).await;
        answers.into_iter().find_map(Result::ok)
    }

    async fn leases_of(&self, node: NodeId, deadline: Deadline) -> Result<LeasesReply, CallError> {
        self.nodes.control(&self.view.load_full(), node)?.call_typed(Method::Leases, &(), deadline).await
    }

    /// Asks all nodes that should be running, at once.
    pub(crate) async fn ask_each<T, F>(&self, ask: impl Fn(NodeId) -> F) -> Told<T>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let nodes: Vec<NodeId> = self.view.load().active_nodes().collect();
        let answers = nodes.iter().map(|node| ask(*node));
        let answers = join_all(answers).await.into_iter().zip(nodes).map(|(answer, node)| {
            if let Err(error) = &answer {
                tracing::debug!(node.id = node.0, %error, "a node did not respond to a request for all nodes");
            }
            (node, answer.ok())
        });
        answers.collect()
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
