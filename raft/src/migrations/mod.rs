//! Opens the data folders of releases before 0.6.0. The model's `migrations` reads their snapshots and replays their logs.

mod interrupted_install;

pub(crate) use self::interrupted_install::undo_interrupted_install;
use crate::{identity::Identity, sealed};

/// Reads the identity file of a release before 0.4.0, which ends before the lineage.
pub(crate) fn open_identity(tag: u64, bytes: &[u8]) -> Result<Identity, sealed::SealError> {
    sealed::open(tag, "identity", bytes)
}
