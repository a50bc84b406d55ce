//! openraft's calls to its peers, over the control channel.
//!
//! Whom a connection reaches is checked in its hello: cluster and node must be the ones meant. Where a node is reached is
//! looked up for every call, so that one that was restarted under another address is found as soon as anyone told of it.

mod client;

use std::{sync::Arc, time::Duration};

use openraft::{
    RPCTypes,
    error::{NetworkError, RPCError, RaftError, RemoteError, Timeout, Unreachable},
    network::RaftNetworkFactory,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
    storage::RaftLogReader,
};
use ringhold_model::{
    NodeId,
    wire::{Channel, Method},
};
use ringhold_rpc::{CallError, Deadline};
use serde::{Serialize, de::DeserializeOwned};

use self::client::Client;
use crate::{
    leasing::now_ms,
    runtime::CALL_MAX,
    shared::Shared,
    types::{Peer, TypeConfig},
};

/// Makes clients for peers, which read this node's log.
pub(crate) struct Network<L> {
    pub(crate) shared: Arc<Shared>,
    pub(crate) log: L,
}

impl<L: RaftLogReader<TypeConfig> + Clone> RaftNetworkFactory<TypeConfig> for Network<L> {
    type Network = Client<L>;

    async fn new_client(&mut self, target: u64, node: &Peer) -> Client<L> {
        let link = Link { shared: Arc::clone(&self.shared), target, first_address: node.rpc.clone() };
        Client::new(link, self.log.clone())
    }
}

type Failure<E> = RPCError<u64, Peer, E>;

/// The way to a peer.
#[derive(Clone)]
struct Link {
    shared: Arc<Shared>,
    target: u64,
    /// Where it was when it became a member; used until the book knows better.
    first_address: String,
}

impl Link {
    async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendEntriesResponse<u64>, Failure<RaftError<u64>>> {
        let call = (Method::RaftAppend, RPCTypes::AppendEntries);
        if !request.entries.is_empty() {
            return self.call(call, request, self.write_timeout()).await;
        }
        // Only heartbeats measure the distance to a peer: the other calls include the time that its disk takes.
        let sent_ms = now_ms();
        let answer = self.call(call, request, CALL_MAX).await?;
        self.shared.election.answered(NodeId(self.target), sent_ms);
        Ok(answer)
    }

    /// The timeout of a call that the peer answers after an fsync, which may have to wait for a running one.
    fn write_timeout(&self) -> Duration {
        CALL_MAX + self.shared.sync_allowance() * 2
    }

    async fn call<Req: Serialize, Rep: DeserializeOwned, E>(
        &self,
        (method, action): (Method, RPCTypes),
        request: &Req,
        timeout: Duration,
    ) -> Result<Rep, Failure<E>>
    where
        E: std::error::Error + DeserializeOwned,
    {
        let target = NodeId(self.target);
        let address = self.shared.book.rpc_address(target).unwrap_or_else(|| self.first_address.clone());
        let caller = self.shared.peers.to(&address, Channel::Control, Some(target));
        match caller.call_typed::<Req, Result<Rep, E>>(method, request, Deadline::after(timeout)).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(error)) => Err(RPCError::RemoteError(RemoteError::new(self.target, error))),
            Err(CallError::TimedOut) => Err(RPCError::Timeout(Timeout {
                action,
                id: self.shared.me().node.unwrap_or_default().0,
                target: self.target,
                timeout,
            })),
            Err(error @ CallError::Lost) => Err(RPCError::Network(NetworkError::new(&error))),
            Err(error) => Err(RPCError::Unreachable(Unreachable::new(&error))),
        }
    }
}
