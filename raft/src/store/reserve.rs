//! The room that a node keeps for its Raft log and snapshots, because a write that fails on a full disk ends the node.
//!
//! The reserve is a file. It is shortened just before a write, and only by what that write needs, so that the program which has
//! filled the disk gets little of it.

use std::{
    fs::{self, OpenOptions},
    io,
    path::{Path, PathBuf},
};

use rustix::fs::{FallocateFlags, fallocate, statvfs};

/// The size of a whole reserve. It lasts for hundreds of writes on a disk that another program keeps full.
const RESERVE_BYTES: u64 = 4 << 20;
/// The room that a write needs besides its own bytes, for the engine's pages and the file system's blocks.
const OVERHEAD_BYTES: u64 = 64 << 10;

/// The reserve in the folder of one cluster's Raft files. Failures are ignored, because the write itself reports a full disk.
#[derive(Clone, Debug)]
pub(crate) struct Reserve {
    file: PathBuf,
}

impl Reserve {
    /// Returns the reserve for a folder of the log or of the snapshots.
    pub(crate) fn beside(folder: &Path) -> Self {
        Self { file: folder.with_file_name("reserve") }
    }

    /// Creates the reserve unless it exists, and fills it if there is room. Blocking.
    pub(super) fn created(self) -> Self {
        drop(OpenOptions::new().create(true).append(true).open(&self.file));
        self.make_room(0);
        self
    }

    /// Makes room for a write of `bytes`, or refills the reserve if there is plenty. Blocking.
    pub(crate) fn make_room(&self, bytes: usize) {
        let path = &self.file;
        let (Ok(file), Ok(disk)) = (fs::metadata(path), statvfs(path)) else { return };
        let (held, free) = (file.len(), disk.f_bavail.saturating_mul(disk.f_frsize));
        let wanted = wanted_bytes(held, free, 2 * bytes as u64 + OVERHEAD_BYTES);
        if wanted != held
            && let Err(error) = resize(path, held, wanted)
        {
            tracing::debug!(file = %path.display(), %error, "the reserve for the Raft log cannot be resized");
        }
    }
}

/// Returns the size that a reserve of `held` bytes should have before a write that needs `needed` bytes.
fn wanted_bytes(held: u64, free: u64, needed: u64) -> u64 {
    if free >= needed + 2 * RESERVE_BYTES { RESERVE_BYTES } else { held.saturating_sub(needed.saturating_sub(free)) }
}

fn resize(path: &Path, held: u64, wanted: u64) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    if wanted > held {
        return Ok(fallocate(&file, FallocateFlags::empty(), 0, wanted)?);
    }
    // A journalling file system reuses the blocks only after their release is durable.
    file.set_len(wanted)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_gives_only_what_is_missing_and_is_refilled_from_plenty() {
        const WHOLE: u64 = RESERVE_BYTES;
        for (held, free, wanted) in
            [(WHOLE, 100, WHOLE), (WHOLE, 30, WHOLE - 70), (50, 0, 0), (50, WHOLE, 50), (0, 3 * WHOLE, WHOLE)]
        {
            assert_eq!(wanted_bytes(held, free, 100), wanted, "{held} held, {free} free");
        }
    }
}
