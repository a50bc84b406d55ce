//! A cluster begins again from one data folder, because the majority of its voters is lost for good or because a saved state is
//! all there is. For folders whose node does not run.
//!
//! ```text
//! Survivor::open ── snapshot and log ──┐
//!                                      ├─→ alone: the rule book removes the others ──→ begin: snapshot, empty log, identity
//! restore ──────── saved state ────────┘
//! ```
//!
//! What begins is *another* cluster that knows all that the old one knew: it has an identity of its own, so whoever returns from the old one,
//! even a majority, is a stranger to it and cannot undo what was decided since. The folder of the old cluster stays where it was.

mod alone;
mod begin;
mod interrupted_install;
mod survivor;

use std::path::PathBuf;

use ringhold_model::{ClusterId, NodeId, cluster::Rejection};
use thiserror::Error;

pub use self::{begin::restore, survivor::Survivor};
use crate::{identity::IdentityError, store::StoreError};
pub(crate) use interrupted_install::undo_interrupted_install;

/// The cluster that has begun; its only node is not running yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Begun {
    /// Its identity.
    pub cluster: ClusterId,
    /// The only node.
    pub node: NodeId,
}

/// Why no cluster can begin from a folder.
#[derive(Debug, Error)]
pub enum RecoveryError {
    /// There is nothing to go on from.
    #[error("{0} is no data folder of a node that was a member of a cluster")]
    NotAMember(PathBuf),
    /// A saved state is for a new node.
    #[error("{0} is a node's already; restore into an empty folder")]
    NotEmpty(PathBuf),
    /// The folder cannot be used; above all, because its node runs.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log or the snapshots are damaged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The state does not let the node go on alone.
    #[error("the state cannot go on with one node: {0}")]
    Rejected(#[from] Rejection),
}
