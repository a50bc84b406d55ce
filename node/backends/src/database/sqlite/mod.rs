//! Looks after an SQLite file, which can vanish, lose commits or become corrupt.
//!
//! Reading order: this file → `wal` → `salvage`.

mod salvage;
#[cfg(test)]
mod tests;
mod wal;

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use super::{
    Database, column,
    connections::{Access, Connections},
    dialect::Dialect,
    sqlite_paths::{resolved, with_suffix},
    statement::Statement,
};
use crate::{
    OUTDATED_MARK,
    disk_threads::DiskThreads,
    driver::{DiskSpace, Driver as _},
    error::Error,
    file::make_folder,
    settings::DatabaseSettings,
};

/// The suffixes of a database's files. The main file is last, so that it is never left with another one's log.
const SUFFIXES: [&str; 3] = ["-shm", "-wal", ""];
/// The suffix of a folder with a corrupt database, which a number follows.
const DAMAGED: &str = ".damaged-";

/// The file of an SQLite store.
pub struct Sqlite {
    path: PathBuf,
    connections: Arc<Connections>,
    thread: DiskThreads,
    has_lost_commits: bool,
    rebuilds: AtomicU64,
}

impl Sqlite {
    /// Inspects a file that is not open yet. Blocking.
    pub(super) fn new(path: PathBuf, connections: Arc<Connections>) -> Self {
        // If the log cannot be read, SQLite reports that too.
        let has_lost_commits = wal::has_lost_commits(&resolved(&path)).unwrap_or(false);
        Self { path, connections, thread: DiskThreads::new(1), has_lost_commits, rebuilds: AtomicU64::new(0) }
    }

    /// Returns whether the log had lost committed transactions when the driver was created. Opening the file destroys that
    /// evidence, so record it before the first call.
    pub fn has_lost_commits(&self) -> bool {
        self.has_lost_commits
    }

    /// Returns whether a call has found the file corrupt since it was last [rebuilt](Self::rebuild).
    pub fn is_corrupt(&self) -> bool {
        self.connections.is_corrupt()
    }

    /// Returns how often the file has been rebuilt.
    pub fn rebuilds(&self) -> u64 {
        self.rebuilds.load(Relaxed)
    }

    /// Reads the whole file, to find the corruption that hides rows without failing a call.
    pub async fn verify(&self) {
        let check = || Statement::new(Dialect::Sqlite, "PRAGMA integrity_check(1)");
        if let Ok(rows) = self.connections.run(Access::Read, check).await
            && rows.iter().any(|row| column::<&str>(row, 0) != Ok("ok"))
        {
            self.connections.set_corrupt(true);
        }
    }

    /// Replaces the file with a new one, and returns the folder to which the old one has moved. With `keeps_rows`, the new
    /// file has all rows that were still readable. Other calls wait meanwhile.
    ///
    /// # Errors
    /// The disk fails, or has no room for the copy. The old file stays in use.
    pub async fn rebuild(&self, keeps_rows: bool) -> Result<PathBuf, Error> {
        let _paused = self.connections.close_all().await;
        let old = self.on_disk(|path| Ok(resolved(path))).await?;
        let new = with_suffix(&old, ".rebuilt");
        let rebuilt = self.replace(&old, &new, keeps_rows).await;
        drop(self.on_disk(move |_| remove(&new)).await);
        let aside = rebuilt?;
        self.rebuilds.fetch_add(1, Relaxed);
        self.connections.forget_tables();
        self.connections.set_corrupt(false);
        Ok(aside)
    }

    async fn replace(&self, old: &Path, new: &Path, keeps_rows: bool) -> Result<PathBuf, Error> {
        let path = new.to_owned();
        let copy =
            self.on_disk(|_| remove(&path).and_then(|()| Database::new(&DatabaseSettings::Sqlite(path)))).await?;
        let copying = async {
            copy.check().await?;
            if keeps_rows {
                salvage::copy_rows(old, &copy).await?;
                self.on_disk(salvage::check_disk).await?;
            }
            // Only the main file is renamed, and closing would not report a failure to empty the log.
            let checkpoint = || Statement::new(Dialect::Sqlite, "PRAGMA wal_checkpoint(TRUNCATE)");
            copy.connections.run(Access::Write, checkpoint).await
        };
        let copied = Box::pin(copying).await;
        copy.close().await;
        copied?;
        let (old, new) = (old.to_owned(), new.to_owned());
        self.on_disk(move |_| swap(&old, &new)).await
    }

    /// Lists the folders that [`Self::rebuild`] has left.
    ///
    /// # Errors
    /// The file's folder cannot be read.
    pub async fn damaged_copies(&self) -> Result<Vec<PathBuf>, Error> {
        self.on_disk(|path| {
            let prefix = with_suffix(&resolved(path), DAMAGED);
            let paths = fs::read_dir(prefix.parent().unwrap_or(path))?.flatten().map(|entry| entry.path());
            let prefix = prefix.as_os_str().as_encoded_bytes();
            Ok(paths.filter(|path| path.as_os_str().as_encoded_bytes().starts_with(prefix)).collect())
        })
        .await
    }

    /// Arranges for the file to be created again if it was deleted.
    pub(super) async fn check_presence(&self) {
        // If the folder cannot be created, opening the file reports the failure.
        let is_lost = |path: &Path| {
            let is_lost = !path.try_exists()?;
            drop(path.parent().filter(|_| is_lost).map(make_folder));
            Ok(is_lost)
        };
        if self.on_disk(is_lost).await.unwrap_or(false) {
            self.connections.forget_tables();
        }
    }

    pub(super) async fn space(&self) -> Result<Option<DiskSpace>, Error> {
        let Some(space) = self.on_disk(|path| Ok(resolved(path).parent().and_then(DiskSpace::of))).await? else {
            return Ok(None);
        };
        // Rows take no inodes, and a file whose pages cannot be counted has none to reuse.
        let reusable_bytes = self.bytes_in_pages("freelist_count").await.unwrap_or(0);
        Ok(Some(DiskSpace { reusable_bytes, free_inodes: u64::MAX, ..space }))
    }

    /// Returns the size of the pages that are in use, or that of the whole file if they cannot be counted.
    pub(super) async fn used_bytes(&self) -> Result<u64, Error> {
        match self.bytes_in_pages("page_count - freelist_count").await {
            Err(_) if self.is_corrupt() => self.on_disk(|path| Ok(fs::metadata(path)?.len())).await,
            counted => counted,
        }
    }

    pub(super) async fn keep_copy(&self) -> Result<PathBuf, Error> {
        let copy = with_suffix(&self.path, &format!(".{OUTDATED_MARK}{}", self.connections.clock.passed_ms()));
        let query = format!("VACUUM INTO '{}'", copy.to_string_lossy().replace('\'', "''"));
        self.connections.run(Access::Write, || Statement::new(Dialect::Sqlite, &query)).await?;
        Ok(copy)
    }

    /// Returns the size of a number of pages, which is given as an SQL expression.
    async fn bytes_in_pages(&self, pages: &str) -> Result<u64, Error> {
        let query =
            format!("SELECT ({pages}) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size");
        let rows = self.connections.run(Access::Read, || Statement::new(Dialect::Sqlite, &query)).await?;
        Ok(rows.first().map_or(Ok(0), |row| column::<i64>(row, 0))?.unsigned_abs())
    }

    /// Runs `work` with the file's path on a blocking thread.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let path = self.path.clone();
        self.thread.clone().run(move || work(&path)).await?.map_err(|error| Error::Refused(error.to_string()))
    }
}

/// Moves the files of `old` into a new folder, which it returns, and `new` into their place. A crash in between leaves a store
/// that has vanished or gone back in time, which the next start notices.
fn swap(old: &Path, new: &Path) -> io::Result<PathBuf> {
    let mut names = (1..=u32::MAX).map(|number| with_suffix(old, &format!("{DAMAGED}{number}")));
    let aside = names.find(|name| !name.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::create_dir(&aside)?;
    for file in SUFFIXES.map(|suffix| with_suffix(old, suffix)) {
        unless_missing(fs::rename(&file, aside.join(file.file_name().unwrap_or_default())))?;
    }
    fs::rename(new, old)?;
    File::open(&aside)?.sync_all()?;
    File::open(old.parent().unwrap_or(old))?.sync_all()?;
    Ok(aside)
}

fn remove(database: &Path) -> io::Result<()> {
    SUFFIXES.iter().try_for_each(|suffix| unless_missing(fs::remove_file(with_suffix(database, suffix))))
}

fn unless_missing(done: io::Result<()>) -> io::Result<()> {
    done.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
