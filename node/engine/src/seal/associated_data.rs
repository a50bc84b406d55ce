//! The associated data that binds an encrypted value to its location, so that an attacker cannot swap one item's value
//! for another's.

use ringhold_model::{NamespaceId, config::Backend};

/// The location that an encrypted value is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssociatedData<'a> {
    /// A record in a node's memory. Its version is not included, because that is assigned after sealing, under the
    /// shard's lock.
    Record {
        /// The record's namespace.
        namespace: NamespaceId,
        /// The record's backend.
        backend: Backend,
        /// The record's key.
        key: &'a str,
    },
    /// A row in an external backend. Its stamp is included, so that replaying an older row of the same key is detected.
    Row {
        /// The row's stamp as text, which has a fixed length.
        stamp: &'a str,
        /// The name of the row's namespace.
        namespace: &'a str,
        /// The row's key.
        key: &'a str,
    },
    /// A member of a structure in a node's memory.
    Member {
        /// The structure's namespace.
        namespace: NamespaceId,
        /// The structure's backend.
        backend: Backend,
        /// The structure's key.
        key: &'a str,
        /// The member's name.
        member: &'a [u8],
    },
    /// The data key of a backup file. It is bound to no namespace or cluster, so that any cluster with the encryption
    /// key can restore the backup.
    DataKey,
    /// A block of the file in which a node saves its ranges.
    SavedBlock {
        /// The checksum of the previous block, which binds this block to its file and position.
        previous: u64,
    },
}

impl AssociatedData<'_> {
    /// Returns `head` followed by the encoded location. The encoding is unambiguous, because every part but the last
    /// has a fixed length or a length prefix.
    pub(super) fn after(self, head: &[u8]) -> Vec<u8> {
        match self {
            Self::Record { namespace, backend, key } => {
                [head, &[0, backend as u8], &namespace.0.to_le_bytes(), key.as_bytes()].concat()
            }
            Self::Row { stamp, namespace, key } => {
                let length = (namespace.len() as u32).to_le_bytes();
                [head, &[1], stamp.as_bytes(), &length, namespace.as_bytes(), key.as_bytes()].concat()
            }
            Self::Member { namespace, backend, key, member } => {
                let length = (key.len() as u32).to_le_bytes();
                [head, &[2, backend as u8], &namespace.0.to_le_bytes(), &length, key.as_bytes(), member].concat()
            }
            Self::DataKey => [head, &[3]].concat(),
            Self::SavedBlock { previous } => [head, &[4], &previous.to_le_bytes()].concat(),
        }
    }
}
