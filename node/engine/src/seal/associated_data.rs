//! Where a sealed value belongs, as associated data of its encryption. It opens nowhere else, so that nobody can put one item's value into the place of another's.

use ringhold_model::{NamespaceId, config::Backend};

/// The location that an encrypted value is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssociatedData<'a> {
    /// A record of the nodes' memory. Its version is not part of it: that is given under the shard's lock, after sealing.
    Record {
        /// Its namespace.
        namespace: NamespaceId,
        /// Its backend.
        backend: Backend,
        /// Its key.
        key: &'a str,
    },
    /// A row of a backend outside. With its stamp, so that an older row of the same key is found out.
    Row {
        /// Text of its stamp, of which all have one length.
        stamp: &'a str,
        /// Name of its namespace.
        namespace: &'a str,
        /// Its key.
        key: &'a str,
    },
    /// A member of a structure in the nodes' memory.
    Member {
        /// Its namespace.
        namespace: NamespaceId,
        /// Its backend.
        backend: Backend,
        /// The structure's key.
        key: &'a str,
        /// Its name.
        member: &'a [u8],
    },
    /// The data key of a backup file. It belongs to no namespace or cluster, so that any cluster with the encryption key can restore it.
    DataKey,
}

impl AssociatedData<'_> {
    /// The place as bytes, after `head`; no two places have the same ones. Every part but the last has a length of its own or a
    /// fixed one.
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
        }
    }
}
