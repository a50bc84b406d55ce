//! The errors of the Raft log store.

use std::{io, path::PathBuf};

use ringhold_model::cluster::FormatFault;
use thiserror::Error;

/// A failure of the Raft log store. No failed operation is safe to retry on the same store.
#[derive(Debug, Error)]
pub enum StoreError {
    /// A file operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or folder on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The storage engine reported an error.
    #[error("the Raft log store failed to {action}: {message}")]
    Engine {
        /// The operation that failed.
        action: &'static str,
        /// The engine's error message.
        message: String,
    },
    /// A record is damaged, of an unknown version, or missing.
    #[error(
        "the Raft log is damaged ({0}); this node may have lost votes or entries that it acknowledged. Do not repair it: stop the node, move its \
         data folder away, and start it again with an empty one, so that it joins under a new id"
    )]
    Corrupt(String),
    /// An entry exceeds the size limit, and was not written.
    #[error("a Raft log entry of {bytes} bytes exceeds the limit of {max} bytes")]
    TooLarge {
        /// The size of the entry, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// An earlier failure made the store unusable.
    #[error("the Raft log store failed earlier and is closed: {0}")]
    Poisoned(String),
}

impl From<crate::sealed::SealError> for StoreError {
    fn from(error: crate::sealed::SealError) -> Self {
        if error.is_newer { Self::newer_release() } else { Self::Corrupt(error.to_string()) }
    }
}

impl StoreError {
    /// Returns the error for an intact data folder that needs a newer release.
    pub(crate) fn newer_release() -> Self {
        Self::engine("read the data folder")(crate::sealed::NEWER_RELEASE)
    }

    /// Returns the error for a snapshot whose cluster state cannot be decoded.
    pub(crate) fn of_snapshot(fault: FormatFault) -> Self {
        match fault {
            FormatFault::UnknownVersion { .. } => Self::newer_release(),
            fault => Self::Corrupt(format!("snapshot: {fault}")),
        }
    }

    /// Returns a closure for `map_err` that wraps an IO error on `path`.
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }

    /// Returns a closure for `map_err` that wraps an engine's error during `action`.
    pub(crate) fn engine<E: std::fmt::Display>(action: &'static str) -> impl FnOnce(E) -> Self {
        move |error| Self::Engine { action, message: error.to_string() }
    }
}
