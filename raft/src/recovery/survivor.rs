//! Reads the cluster state from the data folder of a surviving node.

use std::{path::Path, sync::Arc, time::Duration};

use openraft::EntryPayload;
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    cluster::{ClusterState, NodeState},
    wire::{AnnounceReply, AnnounceRequest, Channel, Method},
};
use ringhold_rpc::{Caller, CallerOptions, Deadline, Hello, TcpConnector, names, tls::speaks_only_tls};
use tokio::task::JoinSet;

use super::{Begun, RecoveryError, begin::begin};
use crate::{
    folder::Folder,
    identity::{Identity, IdentityError},
    snapshot::{SnapshotStore as _, Snapshots},
    store::{self, StoreError, StoreKind},
};

/// The timeout for checking whether another member is still running.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout of the lookup of a member's name.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// The locked data folder of a stopped node, and the newest cluster state in it.
pub struct Survivor {
    folder: Folder,
    identity: Identity,
    kind: StoreKind,
    node: NodeId,
    term: u64,
    state: ClusterState,
}

impl Survivor {
    /// Locks the folder and reads its newest state. Entries that the node did not know to be committed are applied too:
    /// some may have been acknowledged, and no majority is left to tell which. Blocking.
    pub fn open(path: &Path) -> Result<Self, RecoveryError> {
        let not_a_member = || RecoveryError::NotAMember(path.to_owned());
        let unreadable = |source| IdentityError::Io { path: path.to_owned(), source };
        if !path.join("identity").try_exists().map_err(unreadable)? {
            return Err(not_a_member());
        }
        let folder = Folder::open(path)?;
        let identity = Identity::read(&folder)?.ok_or_else(not_a_member)?;
        let node = identity.standing.node().ok_or_else(not_a_member)?;
        let kind = StoreKind::named(&identity.store).ok_or_else(not_a_member)?;
        let cluster = identity.standing.cluster();
        let log = store::open(kind, &folder.log(cluster, kind), Arc::new(|_| {}))?;
        let snapshot = Snapshots::open(&folder.snapshots(cluster))?.covering(log.purged()?)?;
        let mut state = match &snapshot {
            Some(stored) => ClusterState::from_bytes(&stored.state).map_err(StoreError::of_snapshot)?,
            None => ClusterState::default(),
        };
        let covered = snapshot.and_then(|stored| stored.meta.last_log_id);
        let mut term =
            log.vote()?.map_or(0, |vote| vote.leader_id().term).max(covered.map_or(0, |id| id.leader_id.term));
        for entry in log.entries_from(covered.map_or(0, |id| id.index + 1))? {
            term = term.max(entry.log_id.leader_id.term);
            if let EntryPayload::Normal(proposal) = entry.payload {
                // Ignore a rejected command. The state machine is deterministic, so the running cluster rejected it
                // too.
                let _ = state.apply(entry.log_id.index, &proposal);
            }
        }
        if !state.is_formed() {
            return Err(not_a_member());
        }
        Ok(Self { folder, identity, kind, node, term, state })
    }

    /// Returns the id of the node that owns the folder.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the id of the cluster that the node was a member of.
    pub const fn cluster(&self) -> ClusterId {
        self.state.cluster
    }

    /// Returns the newest cluster state in the folder.
    pub const fn state(&self) -> &ClusterState {
        &self.state
    }

    /// Returns the other members that respond at their last known addresses, with those addresses.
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
                // A slow name server must not make a running member look lost.
                names::resolve(&address, LOOKUP_TIMEOUT).await.ok()?;
                let request = AnnounceRequest { cluster: ClusterId(0), me: None };
                let reply = caller.call_typed::<_, AnnounceReply>(
                    Method::Announce,
                    &request,
                    Deadline::after(RESPONSE_TIMEOUT),
                );
                // This call is made without TLS, so it fails against a cluster that uses TLS. If the address demands
                // TLS, assume that the member is running there.
                (reply.await.is_ok() || speaks_only_tls(&address).await).then_some((id, address))
            });
        }
        let mut answering: Vec<_> = calls.join_all().await.into_iter().flatten().collect();
        answering.sort();
        answering
    }

    /// Makes this node the only member of a new cluster with the same configuration, namespaces and API keys. Blocking.
    pub fn go_on_alone(self) -> Result<Begun, RecoveryError> {
        let Self { folder, mut identity, kind, node, term, state } = self;
        identity.boot += 1;
        begin(&folder, identity, kind, node, state, term + 1)
    }
}
