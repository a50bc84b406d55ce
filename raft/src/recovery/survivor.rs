//! What is left of a cluster in the folder of one of its nodes.

use std::{path::Path, sync::Arc, time::Duration};

use openraft::EntryPayload;
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    cluster::{ClusterState, NodeState},
    wire::{AnnounceReply, AnnounceRequest, Channel, Method},
};
use ringhold_rpc::{Caller, CallerOptions, Deadline, Hello, TcpConnector, tls::speaks_only_tls};
use tokio::task::JoinSet;

use super::{Begun, RecoveryError, begin::begin};
use crate::{
    folder::Folder,
    identity::{Identity, IdentityError},
    snapshot::{SnapshotStore as _, Snapshots},
    store::{self, StoreError, StoreKind},
};

/// How long another node is waited for.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// The folder of a node that does not run, for this process alone, and all that the node knew.
pub struct Survivor {
    folder: Folder,
    identity: Identity,
    kind: StoreKind,
    node: NodeId,
    term: u64,
    state: ClusterState,
}

impl Survivor {
    /// Reads the newest state of the folder. Entries whose commit the node had not heard of count as well: some of them may have been
    /// acknowledged, and nobody is left who could tell. Blocking.
    pub fn open(path: &Path) -> Result<Self, RecoveryError> {
        let nobody = || RecoveryError::NotAMember(path.to_owned());
        let unreadable = |source| IdentityError::Io { path: path.to_owned(), source };
        if !path.join("identity").try_exists().map_err(unreadable)? {
            return Err(nobody());
        }
        let folder = Folder::open(path)?;
        let identity = Identity::read(&folder)?.ok_or_else(nobody)?;
        let node = identity.standing.node().ok_or_else(nobody)?;
        let kind = StoreKind::named(&identity.store).ok_or_else(nobody)?;
        let cluster = identity.standing.cluster();
        let log = store::open(kind, &folder.log(cluster, kind), Arc::new(|_| {}))?;
        let snapshot = Snapshots::open(&folder.snapshots(cluster))?.covering(log.purged()?)?;
        let mut state = match &snapshot {
            Some(stored) => ClusterState::from_bytes(&stored.state)
                .map_err(|error| StoreError::Corrupt(format!("snapshot: {error}")))?,
            None => ClusterState::default(),
        };
        let covered = snapshot.and_then(|stored| stored.meta.last_log_id);
        let mut term =
            log.vote()?.map_or(0, |vote| vote.leader_id().term).max(covered.map_or(0, |id| id.leader_id.term));
        for entry in log.entries_from(covered.map_or(0, |id| id.index + 1))? {
            term = term.max(entry.log_id.leader_id.term);
            if let EntryPayload::Normal(proposal) = entry.payload {
                // What was refused then is refused now.
                let _ = state.apply(entry.log_id.index, &proposal);
            }
        }
        if !state.is_formed() {
            return Err(nobody());
        }
        Ok(Self { folder, identity, kind, node, term, state })
    }

    /// The node whose folder it is.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// The cluster that it was a member of.
    pub const fn cluster(&self) -> ClusterId {
        self.state.cluster
    }

    /// All that it knows.
    pub const fn state(&self) -> &ClusterState {
        &self.state
    }

    /// Other members that answer where they were last reached, with their addresses.
    pub async fn answering(&self) -> Vec<(NodeId, String)> {
        let mut calls = JoinSet::new();
        for (id, node) in &self.state.nodes {
            let (id, address) = (*id, node.addresses.rpc.clone());
            if id == self.node || node.state == NodeState::Gone || address.is_empty() {
                continue;
            }
            let hello = Hello {
                channel: Channel::Control,
                cluster: self.cluster(),
                from: None,
                target: Some(id),
                level: FeatureLevel::CURRENT,
            };
            let caller = Caller::new(CallerOptions::new(address.clone(), hello), Arc::new(TcpConnector::default()));
            calls.spawn(async move {
                let request = AnnounceRequest { cluster: ClusterId(0), me: None };
                let reply =
                    caller.call_typed::<_, AnnounceReply>(Method::Announce, &request, Deadline::after(ANSWER_MAX));
                // One that wants a certificate is taken for the member that it was: it lives.
                (reply.await.is_ok() || speaks_only_tls(&address).await).then_some((id, address))
            });
        }
        let mut answering: Vec<_> = calls.join_all().await.into_iter().flatten().collect();
        answering.sort();
        answering
    }

    /// Makes the node the only one of a new cluster with the same configuration, namespaces and keys. Blocking.
    pub fn go_on_alone(self) -> Result<Begun, RecoveryError> {
        let Self { folder, mut identity, kind, node, term, state } = self;
        identity.boot += 1;
        begin(&folder, identity, kind, node, state, term + 1)
    }
}
