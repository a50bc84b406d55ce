//! Disaster recovery: starts a one-node cluster from one node's data folder after a majority of the voters is lost for
//! good, or from a saved state. The folder's node must not be running.
//!
//! ```text
//! Survivor::open ── snapshot and log ──┐
//!                                      ├─→ alone: removes the other nodes ──→ begin: writes a snapshot, an empty log and the identity
//! restore ──────── saved state ────────┘
//! ```
//!
//! The result is a *new* cluster with the old cluster's state and a different id. Nodes that return from the old
//! cluster are rejected, so even a majority of them cannot undo later decisions. The old cluster's files are left in
//! place.
//!
//! Reading order: `survivor` → `alone` → `begin`.

mod alone;
mod begin;
mod survivor;

use std::path::PathBuf;

use ringhold_model::{ClusterId, NodeId, cluster::Rejection};
use thiserror::Error;

pub use self::{begin::restore, survivor::Survivor};
use crate::{identity::IdentityError, store::StoreError};

/// The new cluster that a recovery has created. Its only node is not running yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Begun {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The id of the cluster's only node.
    pub node: NodeId,
}

/// The reason why no cluster can be recovered in a folder.
#[derive(Debug, Error)]
pub enum RecoveryError {
    /// The folder does not belong to a member of a formed cluster.
    #[error("{0} is not the data folder of a cluster member")]
    NotAMember(PathBuf),
    /// The folder already belongs to a node, but a saved state can be restored only into an empty folder.
    #[error("{0} already holds a node's data; restore into an empty folder")]
    NotEmpty(PathBuf),
    /// The folder cannot be used, usually because its node is running.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log or the snapshots are damaged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The state machine rejected a command that is needed to leave only one node.
    #[error("cannot reduce the cluster state to a single node: {0}")]
    Rejected(#[from] Rejection),
}
