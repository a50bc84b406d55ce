//! Reads the cluster state from the data folder of a surviving node.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    path::Path,
    sync::Arc,
    time::Duration,
};

use openraft::{CommittedLeaderId, EntryPayload, Membership};
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    cluster::{ClusterState, Command, NodeState, Proposal, RequestId},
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
    types::{Entry, LogId, Peer, Vote},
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
    last: LogId,
    membership: Membership<u64, Peer>,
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
        let meta = snapshot.map(|stored| stored.meta).unwrap_or_default();
        let covered = meta.last_log_id;
        let (mut last, mut membership) = (covered.unwrap_or_default(), meta.last_membership.membership().clone());
        let mut term =
            log.vote()?.map_or(0, |vote| vote.leader_id().term).max(covered.map_or(0, |id| id.leader_id.term));
        for entry in log.entries_from(covered.map_or(0, |id| id.index + 1))? {
            term = term.max(entry.log_id.leader_id.term);
            last = entry.log_id;
            if let EntryPayload::Membership(newer) = entry.payload {
                membership = newer;
            } else if let EntryPayload::Normal(proposal) = entry.payload {
                // Ignore a rejected command. The state machine is deterministic, so the running cluster rejected it
                // too.
                let _ = state.apply(entry.log_id.index, &proposal);
            }
        }
        if !state.is_formed() {
            return Err(not_a_member());
        }
        Ok(Self { folder, identity, kind, node, term, last, membership, state })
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

    /// Returns the term and index of the last log entry. Of two folders, the one with the greater pair is newer.
    pub const fn log_end(&self) -> (u64, u64) {
        (self.last.leader_id.term, self.last.index)
    }

    /// Returns whether these nodes have enough votes to elect a leader.
    pub fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let votes = |voters: &BTreeSet<u64>| nodes.iter().filter(|node| voters.contains(&node.0)).count();
        self.membership.get_joint_config().iter().all(|voters| 2 * votes(voters) > voters.len())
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

    /// Appends `commands` to the log, and makes this node the only voter. `others` are the folders of the nodes that stay
    /// with it, none of which may have a newer log. Blocking.
    ///
    /// Unlike [`Self::go_on_alone`], this keeps the cluster's id, and with it the stored items. Nothing keeps a majority of
    /// the former voters from returning and electing a second leader, so it is only for development clusters.
    pub fn take_all_votes(self, others: &[Self], commands: Vec<Command>) -> Result<(), RecoveryError> {
        let term = others.iter().map(|other| other.term).fold(self.term, u64::max) + 1;
        let is_staying = |id: u64| iter::once(&self).chain(others).any(|folder| folder.node.0 == id);
        let peers = self.membership.nodes().filter(|(id, _)| is_staying(**id)).map(|(id, peer)| (*id, peer.clone()));
        let membership = Membership::new(vec![[self.node.0].into()], peers.collect::<BTreeMap<_, _>>());
        let proposals = commands.into_iter().map(|command| Proposal { request: RequestId::default(), command });
        let payloads = proposals.map(EntryPayload::Normal).chain([EntryPayload::Membership(membership)]);
        let log_ids = (self.last.index + 1..).map(|index| LogId::new(CommittedLeaderId::new(term, self.node.0), index));
        let entries: Vec<_> = log_ids.zip(payloads).map(|(log_id, payload)| Entry { log_id, payload }).collect();
        let log = store::open(self.kind, &self.folder.log(self.cluster(), self.kind), Arc::new(|_| {}))?;
        let vote = Vote::new(term, self.node.0);
        // After a crash between the installation of a snapshot and its purge, the log ends before the snapshot.
        if log.entries_from(self.last.index)?.is_empty() {
            log.start_after(self.last, vote)?;
        }
        Ok(log.force(vote, &entries)?)
    }

    /// Makes this node the only member of a new cluster with the same configuration, namespaces and API keys. Blocking.
    pub fn go_on_alone(self) -> Result<Begun, RecoveryError> {
        let Self { folder, mut identity, kind, node, term, state, .. } = self;
        identity.boot += 1;
        begin(&folder, identity, kind, node, state, term + 1)
    }
}
