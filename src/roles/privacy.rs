//! Keeps the files that hold values from the machine's other users.
//!
//! The umask covers every new file, including those that SQLite and the Raft stores create. Files that already exist are
//! closed at each start.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use ringhold_node::backend::{DatabaseSettings, Settings};
use rustix::fs::Mode;

const GROUP_AND_OTHERS: u32 = 0o077;
const OTHERS: u32 = 0o007;
/// The mode bits with which Kubernetes shares a volume through `fsGroup`: setgid, and all permissions for the group.
const SHARED_THROUGH_GROUP: u32 = 0o2070;
/// The mode bit of a folder such as `/tmp`, which all users need.
const STICKY: u32 = 0o1000;

/// Makes all files and folders that this process creates from now on private to its user.
pub(super) fn create_private_files() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Closes a node's existing data folder, and the files of its backends, which may be elsewhere.
pub(super) fn close_node(folder: &Path, backends: &Settings) {
    close(folder);
    // The folder may belong to another user, as the root of a volume does, so its content is closed too.
    close_entries(folder, |name| name.starts_with("raft-") || name.starts_with("removed-"));
    close_database(&backends.journal);
    if let Some(DatabaseSettings::Sqlite(file)) = &backends.database {
        close_database(file);
    }
    // Other programs may use the backend's root too, so only the subfolders with rows are closed.
    if let Some(root) = &backends.file {
        close_entries(root, |name| name == "damaged" || (name.len() == 2 && u8::from_str_radix(name, 16).is_ok()));
    }
}

/// Closes an SQLite file, its side files and its copies.
fn close_database(file: &Path) {
    // SQLite keeps the side files next to the target of a link.
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let Some((folder, own)) = file.parent().zip(file.file_name().and_then(|name| name.to_str())) else { return };
    close_entries(folder, |name| {
        name.strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
    });
}

fn close_entries(folder: &Path, is_ours: impl Fn(&str) -> bool) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let ours: Vec<PathBuf> =
        entries.filter(|entry| entry.file_name().to_str().is_some_and(&is_ours)).map(|entry| entry.path()).collect();
    ours.iter().for_each(|path| close(path));
}

/// Takes the permissions of other users from a file or folder, if it exists and this user owns it.
///
/// In a volume that is shared through a group, the group keeps its permissions, because the next pod may have another user id.
pub(super) fn close(path: &Path) {
    let mode_of = |path: &Path| fs::metadata(path).map(|metadata| metadata.permissions().mode() & 0o7777);
    let Ok(mode) = mode_of(path) else { return };
    let folder_mode = if path.is_dir() { Some(mode) } else { path.parent().and_then(|folder| mode_of(folder).ok()) };
    let is_shared = folder_mode.is_some_and(|mode| mode & SHARED_THROUGH_GROUP == SHARED_THROUGH_GROUP);
    let closed = mode & !if is_shared { OTHERS } else { GROUP_AND_OTHERS };
    if closed == mode || mode & STICKY != 0 {
        return;
    }
    if let Err(error) = fs::set_permissions(path, Permissions::from_mode(closed))
        && error.kind() != io::ErrorKind::PermissionDenied
    {
        tracing::warn!(path = %path.display(), %error, "cannot make this path private; other users may be able to read it");
    }
}
