//! The calls to single nodes that backups and restores need.

use futures_util::{StreamExt, stream::FuturesUnordered};
use ringhold_model::{
    NodeId,
    config::Backend,
    wire::{DataKeyRequest, ForeignRowsRequest, Method, decode},
};
use ringhold_rpc::{CallError, Deadline};
use serde::{Serialize, de::DeserializeOwned};

use crate::cache::{Cache, Failure, Reason};

impl Cache {
    /// Wraps or unwraps the data key of a backup. Returns the node that did so, and the resulting key.
    pub async fn data_key(&self, request: &DataKeyRequest, deadline: Deadline) -> Result<(NodeId, Vec<u8>), Failure> {
        self.ask_any(Method::DataKey, request, deadline).await
    }

    /// Returns the shared backends in which another cluster has written rows of this namespace.
    pub async fn foreign_rows(&self, namespace: &str, deadline: Deadline) -> Result<Vec<Backend>, Failure> {
        let request = ForeignRowsRequest { namespace: namespace.to_owned() };
        Ok(self.ask_any(Method::ForeignRows, &request, deadline).await?.1)
    }

    /// Calls all nodes concurrently and returns the first success, so that a node that is down causes no delay.
    async fn ask_any<T: DeserializeOwned>(
        &self,
        method: Method,
        request: &(impl Serialize + Sync),
        deadline: Deadline,
    ) -> Result<(NodeId, T), Failure> {
        self.await_open(deadline).await?;
        let ask = |node| async move {
            let frame = self.dispatcher.call(node, method, request, deadline).await?;
            Ok::<_, CallError>((node, decode(&frame)?))
        };
        let mut calls: FuturesUnordered<_> = self.dispatcher.view.load().active_nodes().map(ask).collect();
        let mut failure = Failure::not_applied(Reason::NoAnswer);
        while let Some(reply) = calls.next().await {
            match reply {
                Ok(reply) => return Ok(reply),
                Err(CallError::Fault(fault)) => failure = Failure::from_fault(&fault),
                Err(_) => {}
            }
        }
        Err(failure)
    }
}
