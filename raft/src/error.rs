//! The errors that keep the control plane from starting, or that stop it.

use std::io;

use ringhold_model::NodeId;
use thiserror::Error;

use crate::{identity::IdentityError, store::StoreError};

/// The reason why a node cannot start.
#[derive(Debug, Error)]
pub enum BuildError {
    /// The internal port cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address that was to be bound.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The data folder cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The Raft log cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The settings contradict each other.
    #[error("{0}")]
    Settings(String),
}

/// The reason why a running node stopped on its own.
#[derive(Debug, Error)]
pub enum RunError {
    /// Raft stopped because its store failed, or because it detected a violation of its own invariants.
    #[error("raft stopped: {0}")]
    Raft(String),
    /// The cluster has removed this node, or has its id on record for another data folder.
    #[error(
        "node {0} was removed from the cluster for good, or its data folder is an old copy; start it with an empty data \
         folder to join as a new node"
    )]
    Removed(NodeId),
    /// The identity file cannot be read or written.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The Raft log or its snapshots cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The control thread or its runtime cannot be created.
    #[error("cannot run the control thread, which runs Raft: {0}")]
    Thread(io::Error),
    /// The control thread panicked.
    #[error("the control thread panicked")]
    Panicked,
}
