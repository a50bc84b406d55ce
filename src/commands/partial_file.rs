//! A file that is written under a temporary name, so that a failed command leaves neither a partial file nor a damaged older one.

use std::{
    fs::{self, File, TryLockError},
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// The mode of a file that only its owner may read.
const PRIVATE: u32 = 0o600;

/// The file `NAME.partial`. It is deleted when this value is dropped, unless it was published or kept.
#[derive(Debug)]
pub(super) struct PartialFile {
    pub(super) file: File,
    /// The final name.
    pub(super) path: PathBuf,
    deletes_on_drop: bool,
}

impl PartialFile {
    /// Creates the private temporary file for `path`. Replaces a file that a killed command has left behind, but fails if a
    /// running command is still writing it.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let partial = temporary_name(path);
        let busy = || io::Error::other("another command is writing it");
        if partial.is_file() && File::open(&partial).is_ok_and(|file| is_locked_by_another(&file)) {
            return Err(busy());
        }
        let _ = fs::remove_file(&partial);
        let file = File::options().write(true).create_new(true).mode(PRIVATE).open(&partial)?;
        if is_locked_by_another(&file) {
            return Err(busy());
        }
        Ok(Self { file, path: path.to_owned(), deletes_on_drop: true })
    }

    /// Syncs the file to disk and renames it to its final name.
    pub(super) fn publish(&mut self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(temporary_name(&self.path), &self.path)?;
        self.deletes_on_drop = false;
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        // Sync the folder too, unless it cannot be opened because it is writable but not readable.
        File::open(folder.unwrap_or(Path::new("."))).map_or(Ok(()), |folder| folder.sync_all())
    }

    /// Leaves the file under its temporary name, and returns that name.
    pub(super) fn keep(mut self) -> io::Result<PathBuf> {
        self.file.sync_all()?;
        self.deletes_on_drop = false;
        Ok(temporary_name(&self.path))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if self.deletes_on_drop {
            // If this fails, the next command that writes the same path removes the file.
            let _ = fs::remove_file(temporary_name(&self.path));
        }
    }
}

fn temporary_name(path: &Path) -> PathBuf {
    path.with_added_extension("partial")
}

/// Tries to lock a file, and returns whether another process holds the lock. Some network file systems have no locks,
/// and the file is then written without one.
fn is_locked_by_another(file: &File) -> bool {
    matches!(file.try_lock(), Err(TryLockError::WouldBlock))
}
