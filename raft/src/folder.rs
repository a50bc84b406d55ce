//! The data folder: its layout, its lock, and atomic file writes.
//!
//! ```text
//! <folder>/lock                        held while a process uses the folder
//!          identity                    this node's identity
//!          raft-<cluster>/log-sled/    the Raft log (log-redb/ with redb)
//!                         snapshots/   the last two snapshots
//! ```
//!
//! Each cluster's files are in a folder that is named after its id, so that another cluster's log is never opened by
//! mistake.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use ringhold_model::ClusterId;

use crate::{Lock, identity::IdentityError, store::StoreKind};

/// The extension of a file while it is being written.
pub(crate) const PARTIAL_SUFFIX: &str = "tmp";

/// A data folder that this process has locked for its exclusive use.
pub(crate) struct Folder {
    path: PathBuf,
    _lock: Lock,
}

impl Folder {
    /// Creates the folder if necessary, and locks it.
    pub(crate) fn open(path: &Path) -> Result<Self, IdentityError> {
        let failed = |source| IdentityError::Io { path: path.to_owned(), source };
        fs::create_dir_all(path).map_err(failed)?;
        let file =
            OpenOptions::new().create(true).truncate(false).write(true).open(path.join("lock")).map_err(failed)?;
        match Lock::take(file) {
            Ok(lock) => Ok(Self { path: path.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(IdentityError::Locked(path.to_owned())),
            Err(TryLockError::Error(error)) => Err(failed(error)),
        }
    }

    pub(crate) fn identity(&self) -> PathBuf {
        self.path.join("identity")
    }

    pub(crate) fn log(&self, cluster: ClusterId, kind: StoreKind) -> PathBuf {
        self.cluster(cluster).join(format!("log-{}", kind.name()))
    }

    pub(crate) fn snapshots(&self, cluster: ClusterId) -> PathBuf {
        self.cluster(cluster).join("snapshots")
    }

    /// Deletes the files of a cluster that this node has abandoned. A failure is only logged, because that cluster's id
    /// is never used again.
    pub(crate) fn remove_cluster(&self, cluster: ClusterId) {
        let folder = self.cluster(cluster);
        if let Err(error) = fs::remove_dir_all(&folder)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(folder = %folder.display(), %error, "cannot remove the data of a cluster that was given up");
        }
    }

    fn cluster(&self, cluster: ClusterId) -> PathBuf {
        self.path.join(format!("raft-{:016x}", cluster.0))
    }
}

/// Replaces a file durably and atomically, so that a crash leaves either the old or the new content.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{PARTIAL_SUFFIX}"));
    let part = folder.join(name);
    let mut file = File::create(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    drop(file);
    fs::rename(&part, path)?;
    File::open(folder)?.sync_all()
}
