//! Locates the files of an SQLite database.

use std::path::{Path, PathBuf};

/// The type that `statfs` reports for btrfs.
const BTRFS: i128 = 0x9123_683e;

/// SQLite keeps its other files next to the target of a link.
pub(super) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// Returns whether a database, which need not exist yet, is on btrfs. Blocking.
pub(super) fn is_on_btrfs(path: &Path) -> bool {
    rustix::fs::statfs(resolved(path).with_file_name(".")).is_ok_and(|disk| i128::from(disk.f_type) == BTRFS)
}
