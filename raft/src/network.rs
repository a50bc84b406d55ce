//! openraft's network layer, which sends Raft messages over the control channel.
//!
//! A connection's handshake verifies that it has reached the intended cluster and node. The peer's address is looked up
//! for every call, so a node that restarts at another address is found as soon as the address book has learned of it.
//!
//! Reading order: this file, which makes single calls, and then `client`, which pipelines appends.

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
    folder_check::is_disproved_by,
    leasing::now_ms,
    runtime::CALL_MAX,
    shared::Shared,
    types::{Peer, TypeConfig},
};

/// The factory of openraft's clients. Each client gets a reader of this node's log, so that it can send entries ahead.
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

/// Makes Raft calls to one peer.
#[derive(Clone)]
struct Link {
    shared: Arc<Shared>,
    target: u64,
    /// The peer's address in the Raft membership. It is used only while the address book has no entry for the peer.
    first_address: String,
}

/// The reasons why the leader treats a running peer as unreachable.
#[derive(Debug, thiserror::Error)]
enum Unfit {
    #[error("the peer's Raft log lacks entries that it has acknowledged; its data folder may be an outdated copy")]
    LogRewound,
    #[error("the peer's release is below the cluster's feature level")]
    OldRelease,
    #[error("the peer follows a leader that this node's outdated data folder does not know")]
    OwnFolderOutdated,
}

impl Link {
    /// Sends entries or a heartbeat, and notices a peer whose log has gone backwards (rule C8). openraft must not see
    /// such a peer's response, because it would stop the leader's own Raft.
    async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendEntriesResponse<u64>, Failure<RaftError<u64>>> {
        let (election, peer, term) = (&self.shared.election, NodeId(self.target), request.vote.leader_id().term);
        let acknowledged = request.prev_log_id.filter(|previous| Some(*previous) <= election.matched_log(peer, term));
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let response = self.send_append(request).await?;
        match (&response, acknowledged, last) {
            (AppendEntriesResponse::Success, _, Some(last)) => election.record_matched_log(peer, term, last),
            (AppendEntriesResponse::Conflict, Some(entry), _) => {
                tracing::warn!(node.id = self.target, index = entry.index, "{}", Unfit::LogRewound);
                if let Some(caller) = self.shared.control_channel(peer) {
                    // A report that fails is repeated after the next heartbeat.
                    drop(caller.call_typed::<_, ()>(Method::LogRewound, &entry, Deadline::after(CALL_MAX)).await);
                }
                return Err(RPCError::Unreachable(Unreachable::new(&Unfit::LogRewound)));
            }
            (AppendEntriesResponse::HigherVote(vote), ..) if is_disproved_by(&self.shared, vote) => {
                return Err(RPCError::Unreachable(Unreachable::new(&Unfit::OwnFolderOutdated)));
            }
            _ => {}
        }
        Ok(response)
    }

    async fn send_append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendEntriesResponse<u64>, Failure<RaftError<u64>>> {
        let call = (Method::RaftAppend, RPCTypes::AppendEntries);
        if !request.entries.is_empty() {
            return self.call(call, request, self.write_timeout()).await;
        }
        // This is a heartbeat, so use it to measure the round-trip time to the peer. Appends with entries are not
        // measured, because they include the time of the peer's fsync.
        let sent_ms = now_ms();
        let response = self.call(call, request, CALL_MAX).await?;
        self.shared.election.record_response(NodeId(self.target), sent_ms);
        Ok(response)
    }

    /// Returns the timeout of a call that needs an fsync at the peer. It allows for two, because one may already be
    /// running.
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
        if self.shared.old_releases.is_refused(&address) {
            return Err(RPCError::Unreachable(Unreachable::new(&Unfit::OldRelease)));
        }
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
