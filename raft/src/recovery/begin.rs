//! Writes the first snapshot, log and identity of a recovered cluster.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use openraft::{CommittedLeaderId, Membership};
use ringhold_model::{
    ClusterId, NodeId,
    cluster::{Addresses, ClusterState, Command, Reply, WEIGHT_PLAIN},
};

use super::{
    Begun, RecoveryError,
    alone::{apply, remove_other_nodes},
};
use crate::{
    folder::Folder,
    identity::{Identity, Lineage, Standing},
    snapshot::{Snapshots, Stored},
    store::{self, StoreError, StoreKind},
    types::{LogId, Peer, SnapshotMeta, StoredMembership, Vote},
};

/// Creates a one-node cluster in an empty folder. The cluster has everything in `state` except its nodes. Blocking.
pub fn restore(path: &Path, kind: StoreKind, mut state: ClusterState) -> Result<Begun, RecoveryError> {
    let folder = Folder::open(path)?;
    if Identity::read(&folder)?.is_some() {
        return Err(RecoveryError::NotEmpty(path.to_owned()));
    }
    let identity = Identity {
        birth: rand::random(),
        boot: 1,
        store: kind.name().to_owned(),
        standing: Standing::Pristine,
        refused: Vec::new(),
        lineage: Lineage::default(),
    };
    // The addresses are left empty, because the node reports them when it starts.
    let newcomer = Command::Register {
        birth: identity.birth,
        addresses: Addresses::default(),
        zone: String::new(),
        weight: WEIGHT_PLAIN,
    };
    let Reply::Registered(node, _) = apply(&mut state, newcomer)? else {
        return Err(StoreError::Corrupt("the state gives a new node no id".to_owned()).into());
    };
    begin(&folder, identity, kind, node, state, 1)
}

/// Removes all nodes but `node` from `state`, and sets `folder` up as the only voter of a new cluster. `term` must
/// exceed every term in the old log. The identity is written last, so after a crash the folder still has its old
/// identity.
pub(super) fn begin(
    folder: &Folder,
    mut identity: Identity,
    kind: StoreKind,
    node: NodeId,
    mut state: ClusterState,
    term: u64,
) -> Result<Begun, RecoveryError> {
    // The operator has chosen this folder, so it is the current one even if it was a copy.
    identity.boot = identity.boot.max(state.nodes.get(&node).map_or(0, |node| node.boot + 1));
    (identity.lineage, state.starts, state.maintenance) = Default::default();
    // The entry that recorded a backend's first use may be among those that were lost.
    state.unused_backends.clear();
    remove_other_nodes(&mut state, node, identity.boot)?;
    let cluster = ClusterId(rand::random::<u64>().max(1));
    state.cluster = cluster;

    let last = LogId::new(CommittedLeaderId::new(term, node.0), state.applied);
    let addresses = state.nodes.get(&node).map(|node| node.addresses.clone()).unwrap_or_default();
    let peer = Peer { rpc: addresses.rpc, health: addresses.health, birth: identity.birth };
    let membership = Membership::new(vec![[node.0].into()], BTreeMap::from([(node.0, peer)]));
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), membership),
        snapshot_id: format!("{}-{term}", last.index),
    };
    let bytes = state.to_bytes().map_err(|error| StoreError::Corrupt(error.to_string()))?;
    let log = store::open(kind, &folder.log(cluster, kind), Arc::new(|_| {}))?;
    log.start_after(last, Vote::new(term, node.0))?;
    Snapshots::open(&folder.snapshots(cluster))?.save(&Stored { meta, state: bytes })?;

    identity.standing = Standing::Registered { cluster, node };
    identity.save(folder)?;
    Ok(Begun { cluster, node })
}
