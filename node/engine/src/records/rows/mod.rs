//! Books of the rows that backends keep for records: which are to be written on this node's disk, which a backend lacks, which are to
//! go, which are read for copies. What the records themselves say, whoever writes into the books knows.

use ringhold_model::{NamespaceId, config::Backend};

pub(crate) mod dirty;
pub(crate) mod dropped;
pub(crate) mod loads;
pub(crate) mod local;

pub(crate) use self::{dirty::*, local::*};
pub use self::{dropped::*, loads::*};

/// Where a record is; another key may have the same hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordLocation {
    /// Its namespace.
    pub namespace: NamespaceId,
    /// Its backend.
    pub backend: Backend,
    /// Hash of (namespace, key).
    pub hash: u64,
}
