//! The node's identity file. The identity is created with the data folder, and each change is durable before any other
//! node learns of it.

use std::{fs, io, path::PathBuf};

use ringhold_model::{ClusterId, NodeId, cluster::Starts};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    folder::{Folder, write_atomically},
    sealed,
    store::StoreKind,
};

/// The tag that is mixed into the file's checksum, so that no other file is accepted as an identity.
const CHECKSUM_TAG: u64 = 0x1d;

/// The facts about a node that survive restarts. The envelope in `sealed` adds a version byte and a checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The random id of the data folder. It distinguishes a wiped node from a restarted one.
    pub(crate) birth: u64,
    /// The number of times that a process has started on this folder, including the current one.
    pub(crate) boot: u64,
    /// The name of the Raft log's storage engine.
    pub(crate) store: String,
    /// The node's progress towards membership of a cluster.
    pub(crate) standing: Standing,
    /// The clusters that this node consented to and then abandoned. Their consent requests are refused from then on.
    pub(crate) refused: Vec<ClusterId>,
    /// The file stores this after the other fields.
    #[serde(skip)]
    pub(crate) lineage: Lineage,
}

/// The facts that tell a data folder from an outdated copy of it (rule C8).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage {
    pub(crate) starts: Starts,
    /// Whether the cluster has found this folder to be outdated. No node starts on it again.
    pub(crate) is_outdated: bool,
}

/// A node's progress towards membership of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Standing {
    /// The node belongs to no cluster, and has consented to none.
    #[default]
    Pristine,
    /// The node has consented to forming `cluster`. A founding voter runs Raft already, and becomes a member with its
    /// first log entry. Any other seed registers as soon as the cluster is formed.
    Consented {
        /// The cluster that is being formed.
        cluster: ClusterId,
        /// The node's id, if it is a founding voter.
        seat: Option<NodeId>,
    },
    /// A running cluster has assigned the node an id.
    Registered {
        /// The cluster that the node has joined.
        cluster: ClusterId,
        /// The assigned node id.
        node: NodeId,
    },
}

impl Standing {
    /// Returns the cluster's id, or zero if there is none.
    pub(crate) fn cluster(&self) -> ClusterId {
        match self {
            Self::Pristine => ClusterId(0),
            Self::Consented { cluster, .. } | Self::Registered { cluster, .. } => *cluster,
        }
    }

    /// Returns the node id, if there is one yet. Raft runs only once there is.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Self::Pristine => None,
            Self::Consented { seat, .. } => *seat,
            Self::Registered { node, .. } => Some(*node),
        }
    }
}

/// The reason why a node cannot use its data folder.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// A file operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or folder on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process uses the folder.
    #[error(
        "the data folder {0} is in use by another process, probably a Ringhold that is already running; stop that one, or choose \
         another folder with --data (RINGHOLD_DATA)"
    )]
    Locked(PathBuf),
    /// The identity file is damaged.
    #[error(
        "the identity file is damaged ({0}): move the data folder away and start with an empty one, so that the node \
         joins under a new id"
    )]
    Corrupt(String),
    /// The folder's Raft log was created with a different storage engine.
    #[error("the data folder keeps its Raft log in {found}, not in {asked}; start the node with {found}")]
    OtherStore {
        /// The engine that the folder was created with.
        found: String,
        /// The kind of Raft log store that the node is now configured to use.
        asked: &'static str,
    },
}

impl Identity {
    /// Reads or creates the identity, and durably increments its boot count. `birth` is the random id to use if the
    /// folder is new.
    pub(crate) fn begin(folder: &Folder, kind: StoreKind, birth: u64) -> Result<Self, IdentityError> {
        let mut identity = Self::read(folder)?.unwrap_or_else(|| Self {
            birth,
            boot: 0,
            store: kind.name().to_owned(),
            standing: Standing::Pristine,
            refused: Vec::new(),
            lineage: Lineage::default(),
        });
        if identity.store != kind.name() {
            return Err(IdentityError::OtherStore { found: identity.store, asked: kind.name() });
        }
        identity.boot += 1;
        identity.lineage.starts.push(identity.boot, rand::random());
        identity.save(folder)?;
        Ok(identity)
    }

    /// Writes the identity file atomically and durably.
    pub(crate) fn save(&self, folder: &Folder) -> Result<(), IdentityError> {
        self.write(folder.identity())
    }

    /// Like [`Self::save`], but on the blocking pool, because a running node must keep sending heartbeats.
    pub(crate) async fn save_in_background(&self, folder: &Folder) -> Result<(), IdentityError> {
        let (identity, path) = (self.clone(), folder.identity());
        let written = tokio::task::spawn_blocking(move || identity.write(path)).await;
        written.map_err(|error| IdentityError::Io { path: folder.identity(), source: error.into() })?
    }

    fn write(&self, path: PathBuf) -> Result<(), IdentityError> {
        let bytes = sealed::seal(CHECKSUM_TAG, &(self, &self.lineage))
            .map_err(|error| IdentityError::Corrupt(error.to_string()))?;
        write_atomically(&path, &bytes).map_err(|source| IdentityError::Io { path, source })
    }

    /// Reads the identity file. Returns `None` if no node has ever used the folder.
    pub(crate) fn read(folder: &Folder) -> Result<Option<Self>, IdentityError> {
        let path = folder.identity();
        match fs::read(&path) {
            Ok(bytes) => sealed::open(CHECKSUM_TAG, "identity", &bytes)
                .map(|(identity, lineage)| Self { lineage, ..identity })
                .or_else(|_| crate::migrations::open_identity(CHECKSUM_TAG, &bytes))
                .map(Some)
                .map_err(|error| match error.is_newer {
                    true => IdentityError::Io { path, source: io::Error::other(sealed::NEWER_RELEASE) },
                    false => IdentityError::Corrupt(error.to_string()),
                }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(IdentityError::Io { path, source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_start_is_counted_and_the_birth_stays() {
        let dir = tempfile::tempdir().unwrap();
        for boot in 1..=3 {
            let folder = Folder::open(dir.path()).unwrap();
            let mut identity = Identity::begin(&folder, StoreKind::Sled, 40 + boot).unwrap();
            assert_eq!((identity.birth, identity.boot), (41, boot));
            identity.standing = Standing::Registered { cluster: ClusterId(9), node: NodeId(3) };
            identity.save(&folder).unwrap();
        }
    }

    #[test]
    fn two_owners_of_one_folder_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = Folder::open(dir.path()).unwrap();
        assert!(matches!(Folder::open(dir.path()), Err(IdentityError::Locked(_))));
        drop(first);
        assert!(Folder::open(dir.path()).is_ok());
    }

    #[test]
    fn a_folder_stays_with_its_engine_and_a_damaged_identity_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::open(dir.path()).unwrap();
        Identity::begin(&folder, StoreKind::Sled, 1).unwrap();
        assert!(matches!(Identity::begin(&folder, StoreKind::Redb, 1), Err(IdentityError::OtherStore { .. })));
        let mut bytes = fs::read(folder.identity()).unwrap();
        bytes[10] ^= 1;
        fs::write(folder.identity(), bytes).unwrap();
        assert!(matches!(Identity::begin(&folder, StoreKind::Sled, 1), Err(IdentityError::Corrupt(_))));
    }
}
