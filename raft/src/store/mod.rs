//! The Raft log, vote and committed index on disk.
//!
//! [`LogDisk`] is the small blocking trait that an engine implements; [`LogStore`] is the one openraft adaptor over it.
//!
//! ```text
//! openraft → LogStore ── queue ──→ SyncThread ── write, sync ──→ LogDisk (sled | redb)
//!                                      └──→ Durability ──→ the entry may be sent, acknowledged and applied
//! ```
//!
//! Invariants: nothing leaves the node before [`LogDisk::sync`] returned after it was written; a failed sync poisons the
//! store for good, because after one the kernel may have dropped the dirty pages; a log with a hole or a damaged record
//! is refused at start and never repaired or wiped by the program.

mod disk;
mod durability;
mod error;
mod log;
mod redb;
mod sled;
mod sync;
#[cfg(test)]
mod tests;

use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
};

pub use disk::{ENTRY_BYTES_MAX, LogDisk, MEMBERSHIP_BYTES_MAX, Meta, Record};
pub(crate) use durability::Durability;
pub use error::StoreError;
pub(crate) use log::{LogStore, READ_ENTRIES_MAX};
pub use redb::RedbDisk;
pub use sled::SledDisk;
pub(crate) use sync::OnFatal;

/// The extension of the marker file that lies next to a store's folder while the store is being created.
const CREATING_SUFFIX: &str = "creating";

/// Which engine keeps the Raft log; see `docs/adr/0001-raft-log-store.md`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoreKind {
    /// sled, the default.
    #[default]
    Sled,
    /// redb.
    Redb,
}

impl StoreKind {
    /// The kind of that name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Sled, Self::Redb].into_iter().find(|kind| kind.name() == name)
    }

    /// The kind's name, as used in settings and folder names.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sled => "sled",
            Self::Redb => "redb",
        }
    }
}

/// Opens (or creates) the store in `folder` and checks its whole log. Blocking.
pub(crate) fn open(kind: StoreKind, folder: &Path, on_fatal: OnFatal) -> Result<LogStore, StoreError> {
    // Neither engine can open the files that a kill leaves while it creates them. The marker says that they were never used.
    let marker = folder.with_extension(CREATING_SUFFIX);
    let is_new = !exists(folder)? || exists(&marker)?;
    if is_new {
        begin_creation(folder, &marker).map_err(StoreError::io(folder))?;
    }
    let disk: Arc<dyn LogDisk> = match kind {
        StoreKind::Sled => Arc::new(SledDisk::open(folder)?),
        StoreKind::Redb => Arc::new(RedbDisk::open(folder)?),
    };
    if is_new {
        end_creation(&marker).map_err(StoreError::io(&marker))?;
    }
    LogStore::open(disk, on_fatal)
}

fn exists(path: &Path) -> Result<bool, StoreError> {
    path.try_exists().map_err(StoreError::io(path))
}

fn begin_creation(folder: &Path, marker: &Path) -> io::Result<()> {
    marker.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create(marker)?;
    if folder.exists() { fs::remove_dir_all(folder) } else { Ok(()) }
}

/// The removal is durable before the store is used, because a marker that came back would wipe it.
fn end_creation(marker: &Path) -> io::Result<()> {
    fs::remove_file(marker)?;
    marker.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}
