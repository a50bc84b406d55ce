//! The file of saved ranges in a node's data folder.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufReader, BufWriter, Read},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::Instant,
};

use ringhold_engine::Engine;
use rustix::fs::statvfs;

use super::{Persistence, ReadError, Totals};

/// The two names that a node's file of saved ranges has while and after it is written.
#[derive(Clone, Debug)]
pub(crate) struct Folder {
    folder: PathBuf,
    complete: PathBuf,
    partial: PathBuf,
}

impl Folder {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.into(), complete: folder.join("ranges.saved"), partial: folder.join("ranges.saved.tmp") }
    }

    /// Saves the ranges of a node that has stopped serving and replicating. Blocking.
    ///
    /// # Errors
    /// The file cannot be written; the message tells the operator what is lost.
    pub(crate) fn save(&self, persistence: &Persistence) -> Result<(), String> {
        let began = Instant::now();
        let create = || {
            tracing::info!(file = %self.complete.display(), "saving the ranges that were not handed over");
            let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&self.partial)?;
            Ok(BufWriter::new(file))
        };
        let publish = |(file, Totals { ranges, items }): (BufWriter<File>, Totals)| {
            let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
            file.sync_all()?;
            fs::rename(&self.partial, &self.complete)?;
            File::open(&self.folder)?.sync_all()?;
            let (bytes, elapsed_ms) = (file.metadata()?.len(), began.elapsed().as_millis() as u64);
            tracing::info!(ranges, items, bytes, elapsed_ms, "saved the ranges for the next start");
            Ok(())
        };
        super::save(persistence, create).and_then(|saved| saved.map_or(Ok(()), publish)).map_err(|error| {
            format!(
                "{} cannot be written: {error}; the items of the ranges that it lacks are lost, unless another node or a backend has them",
                self.complete.display()
            )
        })
    }

    /// Loads the saved ranges, if there are any, also from a file that the node was killed while writing. It gives up
    /// with an error as soon as `is_stopped` returns true. Blocking.
    ///
    /// # Errors
    /// The file may be intact, but cannot be read; the message tells the operator what to do.
    pub(crate) fn load(
        &self,
        persistence: &Persistence,
        new_engine: impl FnOnce(u8) -> Engine,
        is_stopped: impl Fn() -> bool,
    ) -> Result<(), String> {
        let Some(path) = [&self.complete, &self.partial].into_iter().find(|path| path.exists()) else { return Ok(()) };
        let began = Instant::now();
        let file = File::open(path).map_err(ReadError::Io);
        let loaded =
            file.and_then(|file| super::load(persistence, BufReader::new(Stoppable { file, is_stopped }), new_engine));
        let Totals { ranges, items } = loaded.map_err(|error| {
            format!("{} cannot be loaded: {error}, or move the file away to start without its items", path.display())
        })?;
        tracing::info!(ranges, items, elapsed_ms = began.elapsed().as_millis() as u64, "loaded the saved ranges");
        Ok(())
    }

    /// Deletes the file after the node's start has voided it. A failure is harmless, and is only logged.
    pub(crate) fn delete(&self) {
        for path in [&self.complete, &self.partial] {
            if let Some(error) = fs::remove_file(path).err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
                tracing::warn!(file = %path.display(), %error, "the void file of saved ranges cannot be deleted");
            }
        }
    }

    /// Returns a warning if the disk has no room for this many bytes of items.
    pub(crate) fn space_warning(&self, bytes: u64) -> Option<String> {
        let disk = statvfs(&self.folder).ok()?;
        let reusable = fs::metadata(&self.complete).map_or(0, |file| file.len());
        let free = disk.f_bavail.saturating_mul(disk.f_frsize).saturating_add(reusable);
        (free < bytes).then(|| {
            format!(
                "RINGHOLD_PERSIST needs up to {bytes} bytes in {}, but only {free} are free. Make room or lower max_memory, or items \
                 may be lost when this node stops",
                self.folder.display()
            )
        })
    }
}

/// A file whose reads fail once the node has been told to stop.
struct Stoppable<F> {
    file: File,
    is_stopped: F,
}

impl<F: Fn() -> bool> Read for Stoppable<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if (self.is_stopped)() { Err(io::Error::other("the node is stopping")) } else { self.file.read(buffer) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_smaller_than_the_memory_limit_gets_a_warning() {
        let folder = tempfile::tempdir().unwrap();
        let saved = Folder::new(folder.path());
        assert_eq!(saved.space_warning(1), None);
        assert!(saved.space_warning(u64::MAX).is_some_and(|warning| warning.contains("RINGHOLD_PERSIST")));
    }
}
