//! Lets a machine join again after the leader has removed its node automatically.
//!
//! Its files are set aside as with `RINGHOLD_REJOIN`, but a note keeps the cluster's id and the peers' addresses. The configured
//! addresses may belong to machines that are gone, and with its own address as the only seed it would form a new cluster.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ringhold_model::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::{
    announce::peers,
    folder::{Folder, REJOIN_NOTE, write_atomically},
    identity::{Identity, IdentityError, Standing},
    options::Formation,
    sealed,
    shared::Shared,
};

/// The tag that is mixed into the note's checksum.
const CHECKSUM_TAG: u64 = 0x7e;

/// The facts that outlast the removed node's files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) cluster: ClusterId,
    former: NodeId,
    peers: Vec<String>,
}

impl Note {
    /// Returns the note for this node, if it was removed automatically.
    pub(crate) fn of(shared: &Shared) -> Option<Self> {
        let me = shared.me();
        let former = me.node.filter(|node| shared.view.state().was_removed_automatically(*node))?;
        Some(Self { cluster: me.cluster, former, peers: peers(shared) })
    }

    /// Stores the note, and marks the folder's other files to be set aside by the next start. Returns their future place.
    pub(crate) fn set_aside(&self, path: &Path) -> Result<PathBuf, IdentityError> {
        let (folder, file) = (Folder::open(path)?, path.join(REJOIN_NOTE));
        let bytes = sealed::seal(CHECKSUM_TAG, self).map_err(|error| io::Error::other(error.to_string()));
        let written = bytes.and_then(|bytes| write_atomically(&file, &bytes));
        written.map_err(|source| IdentityError::Io { path: file, source })?;
        folder.mark_removed(self.cluster, self.former)
    }

    /// Reads the folder's note. If the machine has joined again, the note is deleted instead.
    pub(crate) fn read(folder: &Folder, identity: &Identity) -> Result<Option<Self>, IdentityError> {
        let path = folder.path().join(REJOIN_NOTE);
        let read = || {
            let note: Self = sealed::open(CHECKSUM_TAG, "note on the cluster to join", &fs::read(&path)?)
                .map_err(|error| io::Error::other(format!("{error}; delete it, and start with RINGHOLD_JOIN")))?;
            match identity.standing {
                Standing::Registered { node, .. } if node != note.former => fs::remove_file(&path).map(|()| None),
                _ => Ok(Some(note)),
            }
        };
        match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|source| IdentityError::Io { path: path.clone(), source }),
        }
    }

    /// Returns the formation that joins through the noted and the `configured` addresses, and never forms a cluster.
    pub(crate) fn formation(&self, configured: Formation) -> Formation {
        let mut addresses = match configured {
            Formation::Alone => Vec::new(),
            Formation::Seeds(addresses) | Formation::Join(addresses) => addresses,
        };
        addresses.extend(self.peers.iter().cloned());
        addresses.sort();
        addresses.dedup();
        Formation::Join(addresses)
    }
}

/// Waits until this node learns that it was removed automatically, and returns its id.
pub(crate) async fn removal(shared: &Shared) -> NodeId {
    let mut states = shared.view.subscribe();
    loop {
        if let Some(node) = shared.me().node.filter(|node| shared.view.state().was_removed_automatically(*node)) {
            return node;
        }
        // The wait cannot fail, because `shared` holds the sender.
        drop(states.changed().await);
    }
}
